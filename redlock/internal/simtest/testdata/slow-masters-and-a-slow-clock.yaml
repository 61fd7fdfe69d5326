# The transport gives up on an extension before the client's clock shows the master timeout.
seed: 7006894
length: 3m7.6s
masters: [{}, {}, {}]
clients:
    - trips: {0: 869µs, 1: 953µs, 2: 593µs}
      ttl: 10s
      clock: {drift: -0.004}
    - trips: {0: 789µs, 1: 392µs, 2: 978µs}
      ttl: 10s
callers:
    - client: 0
      call: do
      locks: ["1"]
      start: 1m7s
      hold: 10s
      autoextend: -1ns
      shared: true
    - client: 1
      call: all
      locks: ["1", 1 too]
      start: 1m7.01s
      hold: 20ms
      shared: true
faults:
    - kind: refuse
      at: 1m6.999s
      for: 250ms
      clients: [0]
      masters: [1]
    - kind: late
      at: 1m6.5s
      for: 12.5s
      amount: 600ms
      clients: [0]
      masters: [0, 1, 2]
      aim: {client: 0, step: repair}
