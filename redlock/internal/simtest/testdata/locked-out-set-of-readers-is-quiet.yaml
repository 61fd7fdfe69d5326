# With a TTL of one second, the locked-out reader also polls and ends its priority more often.
seed: 8001185
length: 13s
masters: [{}, {ahead: 3s}, {}, {}]
clients:
    - trips: {0: 4.896ms, 1: 4.511ms, 2: 3.351ms, 3: 4.175ms}
      ttl: 1s
    - trips: {1: 1.264ms, 2: 1.183ms, 3: 717µs}
      ttl: 1s
    - trips: {0: 682µs, 1: 806µs, 2: 440µs, 3: 927µs}
      ttl: 1s
callers:
    - client: 0
      call: acquire
      locks: [a]
      hold: 14s
      autoextend: -1ns
      shared: true
    - client: 1
      call: all
      locks: [a, b]
      start: 1.645s
      hold: 14s
      autoextend: -1ns
      shared: true
    - client: 2
      call: all
      locks: [a, b, c]
      start: 2.818s
      hold: 14s
      autoextend: -1ns
      shared: true
