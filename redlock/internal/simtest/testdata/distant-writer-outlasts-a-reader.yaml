seed: 979
length: 13s
masters: [{}, {}, {}, {}]
clients:
    - trips: {0: 294ms, 1: 189ms, 2: 277ms, 3: 207ms}
      ttl: 10s
    - trips: {0: 69.186ms, 1: 69.177ms, 2: 74.941ms, 3: 63.562ms}
      ttl: 2s
callers:
    - client: 0
      call: try
      locks: ["0"]
      start: 881.871961ms
      hold: 500ms
    - client: 1
      call: try
      locks: ["0"]
      start: 968.134797ms
      hold: 500ms
      shared: true
faults:
    - kind: slow
      amount: 1.117s
      clients: [0, 1]
      masters: [3]
