length: 6s
masters: [{}, {}, {}]
clients:
    - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 2s}
callers:
    - {client: 0, call: try, locks: [a], start: 101ms}
faults:
    - {kind: stall, at: 100ms, for: 1.6s, masters: [0, 1, 2]}
