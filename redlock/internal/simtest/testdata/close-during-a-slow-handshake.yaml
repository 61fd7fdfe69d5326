seed: 1309
length: 2s
masters: [{}, {}, {}, {}, {}]
clients:
    - trips: {0: 842µs, 1: 750µs, 2: 713µs, 3: 656µs, 4: 804µs}
      ttl: 4s
callers:
    - client: 0
      call: do
      locks: ["0"]
      hold: 2s
    - client: 0
      call: try
      locks: ["3"]
      start: 1.5s
      hold: 2s
faults:
    - kind: slow
      amount: 699ms
      clients: [0]
      masters: [1]
