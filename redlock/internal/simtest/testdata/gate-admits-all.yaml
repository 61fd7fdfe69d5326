# The master answers 256 requests in each round trip, so only 1,280 fit into a timeout.
seed: 1
length: 1s
masters: [{}]
clients:
  - {trips: {0: 4ms}, ttl: 10s, timeout: 20ms}
callers:
  - {client: 0, call: try, locks: [many], many: 2000}
