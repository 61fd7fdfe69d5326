# A caller cannot wait for the end of its gap. It must hand the lock over before it asks.
seed: 1
length: 9s
masters: [{}, {}, {}]
clients:
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s, otherlibraries: true}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
callers:
  - {client: 2, call: acquire, locks: [a], hold: 100ms}
  - {client: 0, call: acquire, locks: [a], start: 10ms, again: 10, hold: 500ms, maxwait: 200ms, background: true}
  - {client: 1, call: acquire, locks: [a], start: 2250ms, hold: 10ms}
