seed: 202780
length: 1m35.325s
masters: [{}, {}, {}]
clients:
    - trips: {0: 706µs, 1: 544µs, 2: 402µs}
      quorum: 3
      ttl: 4s
    - trips: {0: 910µs, 1: 403µs, 2: 618µs}
      quorum: 3
      ttl: 4s
callers:
    - client: 0
      call: lead
      locks: ["0"]
      start: 500ms
      hold: 1s
      minhold: 12s
      slots: 2
    - client: 1
      call: acquire
      locks: ["0"]
      start: 29s
      hold: 1s
    - client: 0
      call: acquire
      locks: ["0"]
      start: 29.5s
    - client: 0
      call: try
      locks: ["1"]
      start: 35.5s
      hold: 1s
      minhold: 4s
    - client: 0
      call: try
      locks: ["1"]
      start: 58.325s
faults:
    - kind: no-replies
      for: 5s
      clients: [0]
      masters: [0, 1, 2]
      aim: {client: 0, step: hold}
    - kind: no-replies
      at: 35s
      for: 325ms
      clients: [0]
      masters: [0, 1, 2]
      aim: {client: 0, step: release}
    - kind: drop
      at: 35s
      clients: [0]
      masters: [0, 1, 2]
      aim: {client: 0, step: repeated-release}
