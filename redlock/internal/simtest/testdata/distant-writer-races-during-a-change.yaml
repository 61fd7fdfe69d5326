# The near writer gets three masters, and needs four. The distant one takes it for a holder, and its keys stay too long for a rival.
seed: 3
length: 5s
masters: [{}, {}, {}, {}, {}]
clients:
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms, 3: 1ms, 4: 1ms}, quorum: 4, ttl: 1s}
  - {trips: {0: 200ms, 1: 200ms, 2: 200ms, 3: 100ms, 4: 100ms}, ttl: 10s}
callers:
  - {client: 1, call: try, locks: [a], start: 1s, hold: 100ms}
  - {client: 0, call: try, locks: [a], start: 1085ms, hold: 100ms}
