# The reader needs longer than its own TTL and one second.
seed: 360
length: 13.863s
masters: [{}, {}, {}, {}, {}, {}, {}]
clients:
    - trips: {0: 1ms, 1: 1ms, 2: 1ms, 3: 1ms, 4: 1ms, 5: 1ms, 6: 1ms}
      ttl: 10s
    - trips: {0: 1ms, 1: 1ms, 2: 1ms, 3: 1ms, 4: 1ms, 5: 1ms, 6: 1ms}
      ttl: 10s
    - trips: {0: 1ms, 1: 1ms, 2: 1ms, 3: 1ms, 4: 1ms, 5: 1ms, 6: 1ms}
      ttl: 300ms
callers:
    - client: 0
      call: acquire
      locks: [a]
      hold: 1000h0m0s
      shared: true
    - client: 1
      call: acquire
      locks: [a]
      start: 1.01s
    - client: 2
      call: acquire
      locks: [a]
      start: 2s
      shared: true
faults:
    - kind: slow
      at: 1s
      for: 200ms
      amount: 450ms
      clients: [1]
      masters: [0, 1, 2, 3, 4, 5, 6]
    - kind: vanish
      at: 8.863s
      clients: [1]
