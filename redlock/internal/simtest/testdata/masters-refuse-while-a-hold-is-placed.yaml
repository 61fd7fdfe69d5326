seed: 2059
length: 1m8.822s
masters: [{}, {}, {}, {}, {}, {}]
clients:
    - trips: {0: 1.177ms, 1: 1.212ms, 2: 690µs, 3: 845µs, 4: 862µs, 5: 1.346ms}
      ttl: 2s
callers:
    - client: 0
      call: try
      locks: ["2"]
      start: 44.822s
      hold: 4s
      minhold: 6s
faults:
    - kind: refuse
      at: 44.322s
      for: 2.5s
      clients: [0]
      masters: [0, 1, 2, 3, 4, 5]
      aim: {client: 0, step: hold}
