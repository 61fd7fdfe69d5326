seed: 103354
length: 54.439914s
masters: [{}, {}, {}]
clients:
    - trips: {0: 3.033ms, 1: 3.798ms, 2: 3.193ms}
      ttl: 1s
      retention: 20s
      goredis: no-timeouts
    - trips: {0: 132µs, 1: 186µs, 2: 75µs}
      ttl: 10s
    - trips: {0: 1.624ms, 1: 1.795ms, 2: 1.465ms}
      ttl: 10s
callers:
    - client: 0
      call: try
      locks: ["0"]
      start: 11.294s
    - client: 1
      call: acquire
      locks: ["0"]
      start: 12.294s
      hold: 1s
    - client: 0
      call: acquire
      locks: ["0"]
      start: 12.794s
    - client: 0
      call: do
      locks: ["1"]
      start: 18.794s
      hold: 20ms
      slots: 2
    - client: 0
      call: try
      locks: ["1"]
      start: 29.381702s
    - client: 1
      call: acquire
      locks: ["1"]
      start: 30.381702s
      hold: 1s
    - client: 2
      call: acquire
      locks: ["2"]
      start: 36.981702s
      hold: 20ms
      slots: 2
faults:
    - kind: late
      for: 144ms
      amount: 150ms
      clients: [0]
      masters: [0, 1]
      aim: {client: 0, step: extend}
    - kind: refuse
      at: 18.294s
      for: 87.702ms
      clients: [0]
      masters: [0, 1, 2]
      aim: {client: 0, step: release}
    - kind: drop
      at: 18.294s
      clients: [0]
      masters: [0, 1, 2]
      aim: {client: 0, step: repeated-release, ran: true}
    - kind: stall
      at: 36.381702s
      for: 58.212ms
      clients: [0]
      masters: [0, 1, 2]
      aim: {client: 0, step: extend}
