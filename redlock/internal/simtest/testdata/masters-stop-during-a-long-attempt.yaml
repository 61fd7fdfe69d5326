seed: 3617
length: 1.953s
masters: [{}, {}, {}]
clients:
    - trips: {0: 35.26ms, 1: 32.106ms, 2: 25.801ms}
      ttl: 1s
callers:
    - client: 0
      call: try
      locks: [a]
      start: 32.205ms
      rest: 616ms
      hold: 858ms
      slots: 2
faults:
    - kind: vanish
      at: 57.44ms
      clients: [0]
