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
  - {client: 0, call: acquire, locks: [a], hold: 10s, autoextend: -1ns}
  - {client: 1, call: acquire, locks: [a], start: 1010ms, hold: 100ms}
  - {client: 2, call: acquire, locks: [a], start: 1020ms, hold: 100ms}
  - {client: 3, call: acquire, locks: [a], start: 1030ms, hold: 100ms}
  - {client: 4, call: acquire, locks: [a], start: 1900ms, hold: 100ms}
faults:
  - {kind: slow, at: 1s, for: 200ms, amount: 450ms, clients: [1, 2, 3], masters: [0, 1, 2]}
  - {kind: vanish, at: 9.5s, clients: [1, 2, 3]}
  - {kind: close, at: 10.02s, clients: [0]}
