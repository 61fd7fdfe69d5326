length: 6s
masters: [{}]
clients:
    - {trips: {0: 1ms}, ttl: 30s}
    - {trips: {0: 1ms}, ttl: 30s, otherlibraries: true}
    - {trips: {0: 1ms}, ttl: 30s}
callers:
    - {client: 0, call: acquire, locks: [a], hold: 200ms}
    - {client: 1, call: acquire, locks: [a], start: 50ms, hold: 1s}
    - {client: 2, call: acquire, locks: [a], start: 600ms}
    - {client: 0, call: other-library, locks: [a], start: 1.25s, hold: 600ms}
