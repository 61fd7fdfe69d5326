# The standbys drew their tickets after one slow answer.
seed: 1
length: 24s
masters: [{}, {}, {}]
clients:
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
callers:
  - {client: 0, call: lead, locks: [a], hold: 1h}
  - {client: 1, call: lead, locks: [a], start: 1010ms, hold: 100ms}
  - {client: 2, call: lead, locks: [a], start: 1020ms, hold: 100ms}
  - {client: 3, call: lead, locks: [a], start: 1030ms, hold: 100ms}
  - {client: 4, call: lead, locks: [a], start: 3000ms, hold: 100ms}
faults:
  - {kind: slow, at: 1s, for: 200ms, amount: 450ms, clients: [1, 2, 3], masters: [0, 1, 2]}
  - {kind: vanish, at: 9s, clients: [0, 1, 2, 3]}
