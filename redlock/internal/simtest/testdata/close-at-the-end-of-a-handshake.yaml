seed: 11097
length: 1s
masters: [{}, {}, {ahead: 1h0m0s}]
clients:
    - trips: {0: 9.446ms, 1: 7.141ms, 2: 6.603ms}
      ttl: 2s
      cold: true
callers:
    - client: 0
      call: do
      locks: ["0"]
      slots: 3
faults:
    - kind: slow
      amount: 736ms
      clients: [0]
      masters: [1]
