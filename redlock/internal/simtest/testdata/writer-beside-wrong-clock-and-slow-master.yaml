length: 4s
masters: [{ahead: 3s}, {}, {}]
clients:
    - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
callers:
    - {client: 0, call: try, locks: [a]}
    - {client: 0, call: try, locks: [b], start: 2s}
faults:
    - {kind: slow, amount: 300ms, clients: [0], masters: [2]}
