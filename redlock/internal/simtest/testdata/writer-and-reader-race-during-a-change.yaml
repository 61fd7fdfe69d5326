# The writer gets three masters, and needs four. The reader needs three, so it takes the writer for a holder.
seed: 1
length: 5s
masters: [{}, {}, {}, {}, {}]
clients:
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms, 3: 4ms, 4: 4ms}, quorum: 4, ttl: 10s}
  - {trips: {0: 4ms, 1: 4ms, 2: 4ms, 3: 1ms, 4: 1ms}, ttl: 10s}
callers:
  - {client: 0, call: try, locks: [a], start: 1s, hold: 1s}
  - {client: 1, call: try, locks: [a], start: 1s, hold: 1s, shared: true}
