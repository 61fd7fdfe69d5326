seed: 91010306
length: 39.597s
masters: [{}, {}, {ahead: 3s}]
clients:
    - trips: {0: 153ms, 1: 278ms, 2: 159ms}
      ttl: 10s
callers:
    - client: 0
      call: try
      locks: ["2"]
      start: 900ms
      hold: 30s
    - client: 0
      call: try
      locks: ["3"]
      start: 883ms
      hold: 30s
faults:
    - kind: cut
      at: 1.467s
      for: 8.13s
      clients: [0]
      masters: [0, 1, 2]
