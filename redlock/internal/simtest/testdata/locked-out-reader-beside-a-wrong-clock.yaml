seed: 5608
length: 31s
masters: [{}, {}, {}, {ahead: 1h0m0s}, {}]
clients:
    - trips: {0: 28.978ms, 1: 34.718ms, 2: 36.426ms}
      ttl: 10s
    - trips: {0: 1.024ms, 1: 1.855ms, 2: 1.237ms, 3: 1.76ms, 4: 1.837ms}
      quorum: 4
      ttl: 10s
callers:
    - client: 0
      call: acquire
      locks: [a]
      hold: 32s
      autoextend: -1ns
      shared: true
    - client: 1
      call: do
      locks: [a]
      start: 1.102s
      hold: 100ms
      autoextend: -1ns
      shared: true
