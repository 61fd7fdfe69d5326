# Status takes the connection, and a handshake is longer than the master timeout.
seed: 2715
length: 2.74s
masters: [{}, {ahead: 1h0m0s}, {}, {}]
clients:
    - trips: {0: 6.704ms, 1: 5.48ms, 2: 8.933ms, 3: 6.67ms}
      ttl: 300ms
callers:
    - client: 0
      call: names
      locks: ["1"]
      start: 1.119s
      hold: 900ms
    - client: 0
      call: revoke
      locks: ["0"]
      start: 1.128s
faults:
    - kind: stall
      at: 1.118s
      for: 722ms
      masters: [3]
