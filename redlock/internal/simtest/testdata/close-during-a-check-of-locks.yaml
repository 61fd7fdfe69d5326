seed: 20931
length: 523ms
masters: [{}, {}, {}, {}]
clients:
    - trips: {0: 7.545ms, 1: 6.52ms, 2: 9.016ms, 3: 4.09ms}
      ttl: 300ms
    - trips: {0: 593µs, 1: 777µs, 2: 529µs, 3: 406µs}
      ttl: 300ms
      timeout: 15ms
callers:
    - client: 0
      call: check
      locks: [a]
      start: 50.53ms
      hold: 30ms
      traced: true
faults:
    - kind: drop
      at: 153ms
      clients: [0]
      masters: [1, 2, 3]
