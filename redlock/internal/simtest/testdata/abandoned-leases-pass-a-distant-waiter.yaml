# No release hands the lock over, so the near client may get it each time.
seed: 1
length: 50s
masters: [{}, {}, {}]
clients:
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
  - {trips: {0: 150ms, 1: 150ms, 2: 150ms}, ttl: 10s}
callers:
  - {client: 0, call: all, locks: [a, b], again: 4, hold: 2s, end: abandons}
  - {client: 1, call: acquire, locks: [b], start: 1s}
