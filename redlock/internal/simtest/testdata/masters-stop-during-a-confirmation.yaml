seed: 24247
length: 1m9.373s
masters: [{ahead: 3s}, {}, {}, {}, {}]
clients:
    - trips: {0: 89µs, 1: 147µs, 2: 111µs, 3: 157µs, 4: 129µs}
      ttl: 2s
      timeout: 100ms
      cold: true
    - trips: {0: 125µs, 1: 132µs, 2: 112µs, 3: 137µs, 4: 92µs}
      ttl: 2s
callers:
    - client: 0
      call: try
      locks: ["1"]
      start: 39.801s
faults:
    - kind: restart
      at: 22.301s
      for: 2.5s
      clients: [0]
      masters: [0, 1, 2, 3, 4]
      aim: {client: 0, step: confirm, ran: true}
    - kind: cancel
      at: 22.301s
      clients: [0]
      aim: {client: 0, step: confirm, ran: true, after: 230ms}
