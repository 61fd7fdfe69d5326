seed: 9178
length: 11.2s
masters: [{}, {}]
clients:
    - trips: {0: 416µs, 1: 983µs}
      ttl: 300ms
callers:
    - client: 0
      call: try
      locks: [a]
      start: 51.003ms
      rest: 65.453ms
      hold: 55.841ms
      minhold: 600ms
