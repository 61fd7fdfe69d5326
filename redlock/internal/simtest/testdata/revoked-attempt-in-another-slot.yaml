# The operator revokes the keys that a late attempt has left in a slot that it has not chosen.
seed: 9103466
length: 24s
masters: [{}, {}, {}]
clients:
    - trips: {0: 38.565ms, 1: 27.49ms, 2: 31.747ms}
      ttl: 4s
      timeout: 400ms
    - trips: {0: 1.95ms, 1: 677µs, 2: 1.112ms}
      ttl: 10s
      timeout: 250ms
    - trips: {0: 1.257ms, 1: 1.648ms, 2: 1.268ms}
      ttl: 4s
callers:
    - client: 1
      call: do
      locks: [a]
      again: 6
      hold: 1s
      autoextend: -1ns
      slots: 2
    - client: 2
      call: all
      locks: [a, b, c]
      again: 6
      hold: 12s
      autoextend: -1ns
      slots: 2
    - client: 0
      call: revoke
      locks: [a]
      start: 500ms
      again: 6
      rest: 500ms
      maxwait: -1ns
      slots: 2
faults:
    - kind: client-clock
      at: 1.046s
      amount: 1s
      clients: [0]
    - kind: late
      at: 1.322s
      for: 2.515s
      amount: 480ms
      clients: [0, 1, 2]
      masters: [0, 2]
