# The counter of one master is ahead, so the second reader must wait for the first.
seed: 258
length: 19s
masters: [{}, {}, {ahead: 3s}, {}, {}, {}]
clients:
    - trips: {0: 1.719ms, 1: 1.661ms, 2: 1.749ms, 3: 1.714ms, 4: 863µs}
      ttl: 4s
    - trips: {0: 377µs, 1: 409µs, 2: 613µs, 3: 515µs, 4: 863µs, 5: 502µs}
      ttl: 4s
callers:
    - client: 0
      call: acquire
      locks: [a]
      hold: 20s
      shared: true
    - client: 1
      call: do
      locks: [a]
      start: 1.854s
      hold: 100ms
      shared: true
faults:
    - kind: refuse
      clients: [0]
      masters: [3]
