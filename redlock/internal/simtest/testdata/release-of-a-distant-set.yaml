# The client releases the three locks one after the other, and each release takes most of a timeout.
seed: 290
length: 47.284s
masters: [{}, {}, {}]
clients:
    - trips: {0: 742ms, 1: 796ms, 2: 267ms}
      ttl: 10s
      timeout: 1s
callers:
    - client: 0
      call: try
      locks: [a]
      start: 1.169s
    - client: 0
      call: all
      locks: [a, b, c]
      start: 623ms
      autoextend: -1ns
