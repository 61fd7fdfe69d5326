seed: 1616
length: 34.484s
masters: [{}, {}, {}]
clients:
    - trips: {0: 313ms, 1: 381ms, 2: 362ms}
      ttl: 10s
callers:
    - client: 0
      call: try
      locks: [a]
      start: 2.457s
      reenters: true
    - client: 0
      call: try
      locks: ["0"]
      start: 1.95s
      hold: 30s
      reenters: true
    - client: 0
      call: acquire
      locks: ["1"]
      start: 2.457s
    - client: 0
      call: try
      locks: ["3"]
      start: 2.457s
      hold: 30s
faults:
    - kind: stall
      at: 2.456s
      for: 2.028s
      masters: [0, 1, 2]
