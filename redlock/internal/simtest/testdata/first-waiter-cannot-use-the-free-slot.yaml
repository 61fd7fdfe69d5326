# Slot 1 is free, but the first waiter knows only slot 0.
seed: 1
length: 14s
masters: [{}, {}, {}]
clients:
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
callers:
  - {client: 0, call: acquire, locks: [a], hold: 12s, autoextend: -1ns}
  - {client: 1, call: acquire, locks: [a], start: 1s, hold: 100ms}
  - {client: 2, call: acquire, locks: [a], start: 2s, hold: 100ms, slots: 2}
