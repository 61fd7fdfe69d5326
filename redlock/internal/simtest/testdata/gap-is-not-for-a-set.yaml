# A loop of AcquireAll has seen another library. It must not take the lock in its own gaps.
seed: 1
length: 12s
masters: [{}, {}, {}]
clients:
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
callers:
  - {client: 0, call: other-library, locks: [a], hold: 500ms}
  - {client: 0, call: all, locks: [a, b], start: 10ms, again: 16, hold: 500ms}
  - {client: 1, call: acquire, locks: [a], start: 2250ms, hold: 10ms}
