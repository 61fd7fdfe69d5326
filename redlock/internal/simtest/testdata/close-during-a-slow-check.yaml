seed: 105075
length: 4.924s
masters: [{}, {}, {}, {}, {}, {}, {}]
clients:
    - trips: {0: 903µs, 1: 919µs, 2: 595µs, 3: 586µs, 4: 544µs, 5: 888µs, 6: 621µs}
      ttl: 2s
callers:
    - client: 0
      call: try
      locks: [a]
      start: 2.988s
    - client: 0
      call: check
      locks: ["0"]
      start: 2.997s
faults:
    - kind: late
      at: 2.987s
      for: 3.874s
      amount: 1.739s
      clients: [0]
      masters: [4]
