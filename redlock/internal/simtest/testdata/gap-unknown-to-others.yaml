# Only one client leaves gaps. The other one must not pass it while it stays back.
seed: 1
length: 12s
masters: [{}, {}, {}]
clients:
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s, otherlibraries: true}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
callers:
  - {client: 1, call: acquire, locks: [a], again: 200, hold: 30ms}
  - {client: 0, call: acquire, locks: [a], start: 10ms, again: 12, hold: 10ms, rest: 330ms}
