# Every extension misses the master timeout of 200 ms. The set survives only if its locks repeat their extensions together.
# chaos/internal/mutants runs this plan against the mutant of the same name.
seed: 1
length: 25s
masters: [{}, {}, {}]
clients:
    - trips: {0: 1ms, 1: 1ms, 2: 1ms}
      ttl: 4s
callers:
    - {client: 0, call: all, locks: [many], many: 30, start: 1s, hold: 10s, extends: true}
faults:
    - {kind: slow, at: 2s, for: 10s, amount: 220ms, clients: [0], masters: [0, 1, 2]}
