seed: 106742
length: 4s
masters: [{}, {}, {ahead: 3s}]
clients:
    - trips: {0: 23.202ms, 1: 37.678ms, 2: 17.41ms}
      ttl: 30s
      cold: true
callers:
    - client: 0
      call: all
      locks: [set]
      many: 10
      start: 1s
      rest: 1s
      shared: true
faults:
    - kind: stall
      at: 500ms
      masters: [0]
