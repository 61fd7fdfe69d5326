seed: 200188
length: 1.8s
masters: [{}, {}, {}]
clients:
    - trips: {0: 666µs, 1: 439µs, 2: 599µs}
      ttl: 300ms
    - trips: {0: 754µs, 1: 950µs, 2: 774µs}
      ttl: 10s
callers:
    - client: 1
      call: do
      locks: [a]
      again: 6
      hold: 900ms
      slots: 3
    - client: 0
      call: revoke
      locks: [a]
      start: 37.5ms
      again: 6
      rest: 37.5ms
      hold: 150ms
      slots: 3
