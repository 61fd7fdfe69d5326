# Overlapping calls leave idle connections. A timeout on one of them must not make Check try the next.
seed: 2315
length: 40s
masters: [{}, {ahead: -1h}, {}]
clients:
    - trips: {0: 90ms, 1: 64ms, 2: 73ms}
      ttl: 10s
      goredis: as-connect
callers:
    - {client: 0, call: try, locks: [a], start: 1.232s, hold: 1s, slots: 3}
    - {client: 0, call: try, locks: [b], start: 1.244s, hold: 1s, slots: 3}
    - {client: 0, call: try, locks: [c], start: 2.449s, hold: 30s, slots: 3}
    - {client: 0, call: check, locks: [d], start: 2.741s}
faults:
    - {kind: stall, at: 2.731s, for: 28s, masters: [0, 1, 2]}
