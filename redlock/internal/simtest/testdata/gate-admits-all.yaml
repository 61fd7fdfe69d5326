# Each master answers 256 requests in a round trip, so only 2,560 fit into a timeout.
seed: 1
length: 1s
masters: [{}, {}, {}]
clients:
  - {trips: {0: 4ms, 1: 4ms, 2: 4ms}, ttl: 10s, timeout: 40ms}
callers:
  - {client: 0, call: try, locks: [many], many: 4000}
