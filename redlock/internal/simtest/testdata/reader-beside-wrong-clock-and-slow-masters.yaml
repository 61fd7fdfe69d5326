seed: 74
length: 4s
masters: [{}, {}, {}, {}, {}, {ahead: 3s}]
clients:
    - trips: {0: 652µs, 1: 985µs, 2: 799µs, 3: 915µs, 4: 467µs, 5: 729µs}
      ttl: 2s
callers:
    - client: 0
      call: lead
      locks: ["0"]
      hold: 1s
    - client: 0
      call: try
      locks: ["3"]
      start: 750ms
      hold: 1s
      shared: true
faults:
    - kind: slow
      amount: 60ms
      clients: [0]
      masters: [1, 2]
