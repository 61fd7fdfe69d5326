length: 200ms
masters: [{}, {}, {}]
clients:
    - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s, timeout: 50ms}
callers:
    - {client: 0, call: acquire, locks: [a], start: 10ms, hold: 5s, shared: true, end: abandons}
faults:
    - {kind: refuse, for: 300ms, clients: [0], masters: [2]}
