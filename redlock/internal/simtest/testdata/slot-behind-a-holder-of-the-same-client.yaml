seed: 1780
length: 1m0s
masters: [{}, {}, {}]
clients:
    - trips: {0: 631µs, 1: 920µs, 2: 857µs}
      ttl: 3s
callers:
    - client: 0
      call: acquire
      locks: [a]
      again: 6
      hold: 30s
      autoextend: -1ns
      slots: 3
    - client: 0
      call: names
      locks: [a]
      again: 6
      hold: 30s
      autoextend: -1ns
faults:
    - kind: no-replies
      at: 14.204s
      for: 7.255s
      clients: [0]
      masters: [0, 1]
