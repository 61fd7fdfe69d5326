seed: 92027129
length: 15s
masters: [{}, {}, {}, {}]
clients:
    - trips: {0: 555µs, 1: 454µs, 2: 554µs, 3: 783µs}
      ttl: 2s
    - trips: {1: 904µs, 2: 1.893ms, 3: 1.208ms}
      ttl: 2s
    - trips: {0: 1.592ms, 1: 1.128ms, 2: 868µs, 3: 1.323ms}
      ttl: 2s
callers:
    - client: 0
      call: acquire
      locks: [a]
      hold: 16s
      autoextend: -1ns
      shared: true
    - client: 1
      call: names
      locks: [a]
      start: 1.024s
      hold: 100ms
      autoextend: -1ns
    - client: 2
      call: all
      locks: [a, b, c]
      start: 2.267s
      hold: 100ms
      autoextend: -1ns
      shared: true
faults:
    - kind: slow
      amount: 1.841s
      clients: [0, 1, 2]
      masters: [3]
