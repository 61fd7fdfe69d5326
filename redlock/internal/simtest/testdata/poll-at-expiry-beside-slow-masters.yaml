# The polls arrive while the key has expired on only some masters.
seed: 874
length: 26s
masters: [{}, {}, {}, {}, {drift: 0.004}, {}]
clients:
    - trips: {0: 199µs, 1: 86µs, 2: 199µs, 3: 75µs, 4: 119µs, 5: 143µs}
      ttl: 10s
      timeout: 500ms
      cold: true
    - trips: {0: 99µs, 1: 127µs, 2: 99µs, 3: 157µs, 4: 160µs, 5: 73µs}
      ttl: 10s
      timeout: 1s
callers:
    - client: 0
      call: lead
      locks: [a]
      start: 388ms
      again: 16
      hold: 500ms
      minhold: 1s
    - client: 1
      call: lead
      locks: [a]
      start: 1.986s
      again: 2
      rest: 1s
      hold: 500ms
      minhold: 250ms
faults:
    - kind: slow
      amount: 300ms
      clients: [0, 1]
      masters: [1, 5]
