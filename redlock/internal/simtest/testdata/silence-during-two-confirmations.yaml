# The masters fall silent during the first of two confirmations.
seed: 2870
length: 1.037s
masters: [{}, {ahead: 3s}, {}, {}, {}]
clients:
    - trips: {0: 2.237ms, 1: 2.865ms, 2: 4.617ms, 3: 1.969ms, 4: 4.804ms}
      quorum: 4
      ttl: 1s
    - trips: {0: 630µs, 1: 349µs, 2: 883µs, 3: 414µs, 4: 787µs}
      quorum: 4
      ttl: 1s
callers:
    - client: 0
      call: try
      locks: [a]
      start: 771ms
      again: 2
      rest: 886ms
      hold: 1.865ms
      slots: 3
    - client: 1
      call: acquire
      locks: [b]
      start: 199ms
      again: 2
      rest: 204ms
      deadline: 2.099ms
      hold: 10.978ms
    - client: 0
      call: try
      locks: [a]
      start: 650ms
      again: 3
      hold: 22.489ms
      minhold: 250ms
      slots: 2
faults:
    - kind: drop
      at: 398ms
      clients: [0, 1]
      masters: [0, 1]
    - kind: vanish
      at: 784ms
      clients: [0]
