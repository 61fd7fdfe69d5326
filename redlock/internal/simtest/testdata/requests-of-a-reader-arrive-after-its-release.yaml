# Two masters confirm the release, and only then get the request that adds the reader's entry.
seed: 1
length: 12s
masters: [{}, {}, {}, {}, {}]
clients:
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms, 3: 1ms, 4: 1ms}, ttl: 10s}
callers:
  - {client: 0, call: try, locks: [a], start: 1001ms, hold: 2s, shared: true}
faults:
  - {kind: late, at: 1s, for: 1ms, amount: 5s, clients: [0], masters: [0, 1], aim: {client: 0, step: acquire}}
