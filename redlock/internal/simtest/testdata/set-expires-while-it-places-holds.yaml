# The leases end during the outage, so the error must match ErrExpired.
seed: 38
length: 1m45s
masters: [{}, {}, {}]
clients:
    - trips: {0: 1.771ms, 1: 1.988ms, 2: 727µs}
      ttl: 4s
callers:
    - client: 0
      call: all
      locks: ["0", 0 too]
      start: 500ms
      hold: 20ms
      minhold: 12s
faults:
    - kind: refuse
      for: 5s
      clients: [0]
      masters: [0, 1, 2]
      aim: {client: 0, step: hold}
