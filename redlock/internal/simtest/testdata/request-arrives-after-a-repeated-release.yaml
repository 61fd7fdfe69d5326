# The rollback gets no answer either. The master confirms its repetition, and only then gets the request that sets the key.
seed: 1
length: 12s
masters: [{}]
clients:
  - {trips: {0: 1ms}, ttl: 10s}
callers:
  - {client: 0, call: try, locks: [a], start: 1001ms}
faults:
  - {kind: late, at: 1s, for: 1.5s, amount: 5s, clients: [0], masters: [0], aim: {client: 0, step: acquire}}
