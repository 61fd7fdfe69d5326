# Only client 0 has seen the clock of master 2. For the others, the median is an hour behind.
seed: 1
length: 14s
masters: [{ahead: -1h}, {}, {}]
clients:
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 2s, cold: true}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 2s, cold: true}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 2s, cold: true}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 2s, cold: true}
callers:
  - {client: 0, call: try, locks: [b]}
  - {client: 1, call: acquire, locks: [a], start: 8s, hold: 100ms, again: 40, slots: 2}
  - {client: 2, call: acquire, locks: [a], start: 8s, hold: 100ms, again: 40, slots: 2}
  - {client: 3, call: acquire, locks: [a], start: 8s, hold: 100ms, again: 40, slots: 2}
  - {client: 0, call: acquire, locks: [a], start: 8.5s, hold: 100ms, slots: 2}
faults:
  - {kind: restart, at: 500ms, masters: [2]}
