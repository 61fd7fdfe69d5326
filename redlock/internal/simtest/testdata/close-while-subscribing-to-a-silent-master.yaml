length: 500ms
masters: [{}, {}, {}]
clients:
    - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 1s}
    - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 1s}
callers:
    - {client: 0, call: acquire, locks: [a], hold: 1s}
    - {client: 1, call: acquire, locks: [a], start: 100ms}
faults:
    - {kind: stall, masters: [2]}
