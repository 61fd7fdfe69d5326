# No failed attempt of a waiting reader may wake the others.
seed: 569
length: 23s
masters: [{}, {}, {}, {}, {}]
clients:
  - {trips: {0: 2ms, 1: 2ms, 2: 1ms}, ttl: 4s}
  - {trips: {0: 1ms, 1: 1500us, 2: 1ms, 3: 1500us, 4: 1500us}, quorum: 4, ttl: 4s}
  - {trips: {0: 1ms, 1: 1500us, 2: 1ms, 3: 1500us, 4: 1500us}, quorum: 4, ttl: 4s}
  - {trips: {0: 1ms, 1: 1500us, 2: 1ms, 3: 1500us, 4: 1500us}, quorum: 4, ttl: 4s}
  - {trips: {0: 1ms, 1: 1500us, 2: 1ms, 3: 1500us, 4: 1500us}, quorum: 4, ttl: 4s}
  - {trips: {0: 1ms, 1: 1500us, 2: 1ms, 3: 1500us, 4: 1500us}, quorum: 4, ttl: 4s}
  - {trips: {0: 1ms, 1: 1500us, 2: 1ms, 3: 1500us, 4: 1500us}, quorum: 4, ttl: 4s}
callers:
  - {client: 0, call: acquire, locks: [a], hold: 20s, autoextend: -1ns, shared: true}
  - {client: 1, call: do, locks: [a], start: 4100ms, hold: 100ms, shared: true}
  - {client: 2, call: do, locks: [a], start: 4200ms, hold: 100ms, shared: true}
  - {client: 3, call: do, locks: [a], start: 4300ms, hold: 100ms, shared: true}
  - {client: 4, call: do, locks: [a], start: 4400ms, hold: 100ms, shared: true}
  - {client: 5, call: do, locks: [a], start: 4500ms, hold: 100ms, shared: true}
  - {client: 6, call: do, locks: [a], start: 4600ms, hold: 100ms, shared: true}
