# The second reader finds a place on every master, but no quorum with one token.
seed: 569
length: 23s
masters: [{}, {}, {}, {}, {}]
clients:
  - {trips: {0: 2ms, 1: 2ms, 2: 1ms}, ttl: 4s}
  - {trips: {0: 1ms, 1: 1500us, 2: 1ms, 3: 1500us, 4: 1500us}, quorum: 4, ttl: 4s}
callers:
  - {client: 0, call: acquire, locks: [a], hold: 20s, autoextend: -1ns, shared: true}
  - {client: 1, call: do, locks: [a], start: 4157ms, hold: 100ms, shared: true}
