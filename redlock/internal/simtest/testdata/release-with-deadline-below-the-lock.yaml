length: 3s
masters: [{}, {}, {}]
clients:
    - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 10s}
callers:
    - {client: 0, call: acquire, locks: [a], hold: 1s, end: releases-with-deadline}
    - {client: 0, call: all, locks: [b, c], hold: 1s, end: releases-with-deadline}
faults:
    - {kind: stall, at: 500ms, masters: [0, 1, 2]}
