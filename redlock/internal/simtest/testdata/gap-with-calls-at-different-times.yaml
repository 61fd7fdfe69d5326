seed: 32812
length: 10.96s
masters: [{}, {}]
clients:
    - trips: {0: 697µs, 1: 967µs}
      ttl: 2s
      otherlibraries: true
      cold: true
    - trips: {0: 769µs, 1: 852µs}
      ttl: 2s
    - trips: {0: 356µs, 1: 679µs}
      ttl: 2s
      cold: true
callers:
    - client: 0
      call: names
      locks: [a]
      start: 6.932ms
      again: 40
      hold: 12ms
    - client: 1
      call: do
      locks: [a]
      start: 940µs
      again: 40
      hold: 12ms
      maxwait: 6ms
    - client: 2
      call: all
      locks: [a, b]
      start: 2.619ms
      again: 40
      hold: 12ms
