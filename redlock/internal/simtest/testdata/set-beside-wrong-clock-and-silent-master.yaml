# AcquireAll must not wait for the silent master.
seed: 2
length: 4s
masters: [{}, {}, {ahead: 1h0m0s}]
clients:
    - trips: {0: 670µs, 1: 792µs, 2: 1.733ms}
      ttl: 30s
callers:
    - client: 0
      call: all
      locks: [set]
      many: 4
      start: 1s
      rest: 1s
      slots: 3
faults:
    - kind: cut
      at: 500ms
      clients: [0]
      masters: [0]
