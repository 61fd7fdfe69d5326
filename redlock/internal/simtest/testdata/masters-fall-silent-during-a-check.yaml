seed: 91013392
length: 2m10s
masters: [{}, {}, {}, {}]
clients:
    - trips: {0: 319ms, 1: 226ms, 2: 150ms, 3: 224ms}
      ttl: 30s
      timeout: 1.5s
callers:
    - client: 0
      call: try
      locks: [a]
      start: 25.328s
      hold: 3.783s
      shared: true
    - client: 0
      call: check
      locks: [a]
      start: 55.774s
      hold: 3s
faults:
    - kind: cut
      at: 59.056s
      for: 19.247s
      clients: [0]
      masters: [0, 1, 2, 3]
    - kind: refuse
      at: 33.313s
      for: 19.464s
      clients: [0]
      masters: [0, 1, 3]
