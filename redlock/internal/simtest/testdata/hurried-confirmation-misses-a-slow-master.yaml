seed: 13311
length: 13s
masters: [{ahead: -1h0m0s}, {}, {}]
clients:
    - trips: {0: 1.056ms, 1: 1.295ms, 2: 1.043ms}
      ttl: 2s
    - trips: {0: 552µs, 1: 737µs, 2: 961µs}
      ttl: 2s
      cold: true
callers:
    - client: 0
      call: try
      locks: ["0"]
      start: 999.420118ms
      hold: 500ms
      shared: true
    - client: 1
      call: try
      locks: ["0"]
      start: 999.683489ms
      hold: 500ms
    - client: 0
      call: try
      locks: ["1"]
      start: 1.999538362s
      hold: 500ms
    - client: 1
      call: try
      locks: ["1"]
      start: 1.999550566s
      hold: 500ms
faults:
    - kind: slow
      amount: 60ms
      clients: [1]
      masters: [1]
