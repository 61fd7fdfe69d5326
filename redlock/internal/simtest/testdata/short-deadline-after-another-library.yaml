# The lock is idle, so a gap for the other library must not use up the deadline.
seed: 177
length: 7s
masters: [{}, {}, {}, {}, {}, {}]
clients:
    - trips: {0: 650µs, 1: 786µs, 2: 441µs, 3: 534µs, 4: 953µs, 5: 416µs}
      ttl: 10s
callers:
    - client: 0
      call: other-library
      locks: [a]
      hold: 500ms
    - client: 0
      call: acquire
      locks: [a]
      start: 300ms
    - client: 0
      call: names
      locks: [a]
      start: 2s
      again: 8
      rest: 185ms
      deadline: 156ms
