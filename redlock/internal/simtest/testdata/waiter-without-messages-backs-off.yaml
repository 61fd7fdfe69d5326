# No master can wake client 1, so it has no ticket. Its backoff must grow while the holder stays.
seed: 1
length: 10s
masters: [{}, {}, {}]
clients:
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 4s}
  - {trips: {0: 1ms, 1: 1ms, 2: 1ms}, ttl: 4s, nomessages: true}
callers:
  - {client: 0, call: acquire, locks: [a], hold: 8s, autoextend: -1ns}
  - {client: 1, call: acquire, locks: [a], start: 500ms}
