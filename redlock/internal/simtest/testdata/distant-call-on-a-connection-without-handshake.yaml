# The pool keeps a connection that was dialed during the outage. Its handshake follows much later.
seed: 1185
length: 1m41.158s
masters: [{}, {}, {}]
clients:
    - trips: {0: 158ms, 1: 111ms, 2: 140ms}
      ttl: 4s
    - trips: {0: 771µs, 1: 1.139ms, 2: 1.069ms}
      ttl: 4s
callers:
    - client: 0
      call: revoke
      locks: ["2"]
      start: 1m8.74s
      slots: 1
    - client: 1
      call: acquire
      locks: ["2"]
      start: 1m8.24s
      hold: 8s
      shared: true
    - client: 0
      call: try
      locks: ["2"]
      start: 1m34.158s
faults:
    - kind: cut
      at: 1m8.24s
      for: 2.918s
      clients: [0]
      masters: [0, 1, 2]
      aim: {client: 0, step: revoke}
