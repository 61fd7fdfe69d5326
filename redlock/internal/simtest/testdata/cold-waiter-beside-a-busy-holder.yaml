seed: 10295
length: 10.96s
rejoin: 2s
masters: [{}, {}, {}, {}, {}]
clients:
    - trips: {0: 9.062ms, 1: 4.994ms, 2: 6.128ms, 3: 3.866ms, 4: 7.05ms}
      ttl: 2s
      cold: true
    - trips: {0: 9.524ms, 1: 6.474ms, 2: 8.56ms, 3: 5.035ms, 4: 5.461ms}
      ttl: 2s
    - trips: {0: 1.099ms, 1: 1.1ms, 2: 1.92ms, 3: 1.185ms, 4: 1.92ms}
      ttl: 2s
      cold: true
callers:
    - client: 0
      call: do
      locks: [a]
      start: 3.18ms
      again: 40
      hold: 12ms
    - client: 1
      call: acquire
      locks: [a]
      start: 35.892ms
      again: 2
      rest: 24ms
      hold: 12ms
    - client: 2
      call: acquire
      locks: [a]
      start: 2µs
      again: 40
      hold: 12ms
      traced: true
faults:
    - kind: refuse
      clients: [0, 1, 2]
      masters: [3, 4]
