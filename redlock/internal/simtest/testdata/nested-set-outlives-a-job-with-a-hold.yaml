seed: 47
length: 7s
masters: [{}, {}, {}]
clients:
    - trips: {0: 508µs, 1: 907µs, 2: 807µs}
      quorum: 3
      ttl: 2s
    - trips: {0: 5.783ms, 1: 5.033ms, 2: 8.876ms}
      ttl: 2s
callers:
    - client: 1
      call: acquire
      locks: [a2]
      hold: 2s
    - client: 0
      call: nested
      locks: [a]
      start: 200ms
      hold: 491ms
      minhold: 2s
    - client: 1
      call: acquire
      locks: [a]
      start: 757.013ms
