seed: 12402
length: 2m45.597s
masters: [{ahead: 3s}, {}, {}]
clients:
    - trips: {0: 20.367ms, 1: 32.167ms, 2: 49.033ms}
      ttl: 10s
callers:
    - client: 0
      call: all
      locks: ["0", 0 too]
      start: 500ms
      hold: 750ms
      shared: true
    - client: 0
      call: try
      locks: ["2"]
      start: 2m38.597s
faults:
    - kind: crash
      at: 1m51.597s
      clients: [0]
      aim: {client: 0, step: confirm, ran: true}
