seed: 41397
length: 24s
masters: [{}, {}, {}, {}, {}]
clients:
    - trips: {0: 118µs, 1: 71µs, 2: 137µs}
      ttl: 4s
    - trips: {0: 1.684ms, 1: 1.65ms, 2: 1.613ms, 3: 1.884ms, 4: 1.713ms}
      quorum: 4
      ttl: 4s
      cold: true
    - trips: {0: 960µs, 1: 623µs, 2: 696µs}
      ttl: 4s
      cold: true
callers:
    - client: 1
      call: do
      locks: [a]
      again: 6
      hold: 1s
      linger: 2s
      slots: 2
      background: true
    - client: 2
      call: do
      locks: [a]
      again: 6
      deadline: 46.03ms
      hold: 1s
      linger: 2s
      slots: 2
    - client: 1
      call: acquire
      locks: [a]
      again: 6
      deadline: 622µs
      hold: 1s
      linger: 2s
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
    - kind: no-replies
      at: 586ms
      for: 457ms
      clients: [0, 1, 2]
      masters: [1, 2, 3, 4]
