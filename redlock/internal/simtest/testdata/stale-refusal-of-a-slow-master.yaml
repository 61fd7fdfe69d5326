seed: 22576
length: 13s
masters: [{}, {}, {}]
clients:
    - trips: {0: 42.021ms, 1: 17.93ms, 2: 42.572ms}
      ttl: 10s
      timeout: 500ms
    - trips: {0: 941µs, 1: 810µs, 2: 680µs}
      ttl: 2s
      cold: true
      starts: true
callers:
    - client: 1
      call: try
      locks: ["0"]
      start: 999.671932ms
      hold: 500ms
    - client: 0
      call: try
      locks: ["1"]
      start: 1.97999448s
      hold: 500ms
    - client: 1
      call: try
      locks: ["1"]
      start: 1.999681773s
      hold: 500ms
    - client: 0
      call: try
      locks: ["2"]
      start: 2.991685231s
      hold: 500ms
    - client: 1
      call: try
      locks: ["2"]
      start: 2.999646569s
      hold: 500ms
faults:
    - kind: slow
      amount: 300ms
      clients: [0, 1]
      masters: [0]
