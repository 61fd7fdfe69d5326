# Too few masters have the readers' token. Each attempt of the new reader costs three requests.
seed: 8012605
length: 15s
masters: [{ahead: 3s}, {}, {}, {}]
clients:
    - trips: {0: 1.686ms, 1: 1.239ms, 2: 721µs}
      ttl: 2s
    - trips: {0: 577µs, 1: 659µs, 2: 869µs, 3: 498µs}
      ttl: 10s
callers:
    - client: 0
      call: acquire
      locks: [a]
      hold: 16s
      autoextend: -1ns
      shared: true
    - client: 1
      call: do
      locks: [a]
      start: 3.088s
      hold: 100ms
      autoextend: -1ns
      shared: true
