# A loop of TryAcquire takes the lock in its own gap. Its release must hand the lock over.
seed: 1
length: 9s
masters: [{}, {}, {}]
clients:
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s, otherlibraries: true}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
callers:
  - {client: 2, call: acquire, locks: [a], hold: 100ms}
  - {client: 0, call: acquire, locks: [a], start: 10ms, hold: 500ms}
  - {client: 0, call: try, locks: [a], start: 700ms, again: 10, hold: 500ms}
  - {client: 1, call: acquire, locks: [a], start: 2250ms, hold: 10ms}
