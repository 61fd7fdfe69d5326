seed: 2715
length: 2.74s
masters: [{}, {ahead: 1h0m0s}, {}, {}]
clients:
    - trips: {0: 6.704ms, 1: 5.48ms, 2: 8.933ms, 3: 6.67ms}
      ttl: 300ms
callers:
    - client: 0
      call: try
      locks: [a]
      start: 1.119s
      slots: 3
    - client: 0
      call: try
      locks: ["3"]
      start: 1.118s
      slots: 3
faults:
    - kind: restart
      at: 1.118s
      for: 722ms
      masters: [1]
