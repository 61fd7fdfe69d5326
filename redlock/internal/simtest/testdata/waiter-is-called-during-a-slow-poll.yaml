# Each poll needs the slow master, so the waiter must notice its call during a poll.
seed: 8020152
length: 26s
masters: [{}, {}, {}, {}, {}]
clients:
    - trips: {0: 419µs, 1: 454µs, 2: 688µs}
      ttl: 30s
    - trips: {0: 1.207ms, 1: 698µs, 2: 887µs, 3: 834µs, 4: 1.838ms}
      quorum: 4
      ttl: 30s
callers:
    - client: 0
      call: all
      locks: ["0", a]
      start: 336ms
      again: 16
      hold: 500ms
    - client: 1
      call: lead
      locks: [a]
      start: 461ms
      again: 16
      hold: 500ms
faults:
    - kind: slow
      amount: 300ms
      clients: [0, 1]
      masters: [0]
