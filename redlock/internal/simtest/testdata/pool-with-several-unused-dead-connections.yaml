seed: 20651
length: 2m55.748s
masters: [{ahead: 3s}, {}]
clients:
    - trips: {0: 127µs, 1: 177µs}
      ttl: 10s
    - trips: {0: 1.864ms, 1: 1.287ms}
      ttl: 10s
      timeout: 1s
callers:
    - client: 0
      call: names
      locks: ["0"]
      start: 500ms
      hold: 2.5s
    - client: 0
      call: all
      locks: ["1", 1 too]
      start: 1m7s
      hold: 2.5s
      maxwait: 500ms
    - client: 1
      call: do
      locks: ["1"]
      start: 1m6.5s
      hold: 1s
    - client: 0
      call: try
      locks: ["1"]
      start: 1m54.748s
faults:
    - kind: cut
      for: 12.5s
      clients: [0]
      masters: [0]
      aim: {client: 0, step: confirm}
    - kind: refuse
      at: 1m6.5s
      for: 1.248s
      clients: [0]
      masters: [0]
      aim: {client: 0, step: leave}
