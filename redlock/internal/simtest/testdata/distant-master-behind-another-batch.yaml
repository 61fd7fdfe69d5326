seed: 1239
length: 33.008s
masters: [{}, {}, {}, {}, {}, {}]
clients:
    - trips: {0: 246ms, 1: 209ms, 2: 346ms, 3: 360ms, 4: 188ms, 5: 252ms}
      quorum: 5
      ttl: 10s
callers:
    - client: 0
      call: try
      locks: [a]
      start: 1.762s
      shared: true
    - client: 0
      call: lead
      locks: ["0"]
      start: 942ms
    - client: 0
      call: try
      locks: ["1"]
      start: 681ms
      shared: true
faults:
    - kind: no-replies
      at: 1.761s
      for: 1.247s
      clients: [0]
      masters: [5]
