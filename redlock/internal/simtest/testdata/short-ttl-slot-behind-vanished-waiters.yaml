# The holder has a long lease, and exits after its release. The vanished tickets ask for long reservations.
seed: 1
length: 16s
masters: [{}, {}, {}]
clients:
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 1s}
callers:
  - {client: 0, call: acquire, locks: [a], hold: 10s, autoextend: -1ns, slots: 2}
  - {client: 4, call: acquire, locks: [a], hold: 1h, autoextend: -1ns, ttl: 10s, slots: 2}
  - {client: 1, call: acquire, locks: [a], start: 1010ms, hold: 100ms, slots: 2}
  - {client: 2, call: acquire, locks: [a], start: 1020ms, hold: 100ms, slots: 2}
  - {client: 3, call: acquire, locks: [a], start: 1030ms, hold: 100ms, slots: 2}
  - {client: 4, call: acquire, locks: [a], start: 1900ms, hold: 100ms, slots: 2}
faults:
  - {kind: slow, at: 1s, for: 200ms, amount: 450ms, clients: [1, 2, 3], masters: [0, 1, 2]}
  - {kind: vanish, at: 9.5s, clients: [1, 2, 3]}
  - {kind: close, at: 10.02s, clients: [0]}
