# The first releases time out behind a batch of extensions, and only then does the gate let the others go.
seed: 1378
length: 20s
masters: [{}]
clients:
  - {trips: {0: 1.169ms}, ttl: 10s}
callers:
  - {client: 0, call: acquire, locks: [many], many: 2000, hold: 18s, autoextend: -1ns, slots: 2}
faults:
  - {kind: slow, at: 5.516s, amount: 600ms, clients: [0], masters: [0]}
