seed: 25668
length: 14.338s
masters: [{ahead: 1h0m0s}, {}, {}, {}]
clients:
    - trips: {0: 487µs, 1: 698µs, 2: 437µs, 3: 825µs}
      ttl: 30s
      retry: 500ms
      starts: true
    - trips: {0: 1.796ms, 1: 2.891ms, 2: 1.902ms, 3: 4.098ms}
      ttl: 1s
    - trips: {0: 142ms, 1: 388ms, 2: 208ms, 3: 377ms}
      ttl: 30s
callers:
    - client: 0
      call: do
      locks: [b]
      start: 10.141s
      hold: 23.175s
      ttl: 1m30s
    - client: 2
      call: lead
      locks: [a]
      start: 9.202s
      again: 4
      hold: 36.892s
    - client: 2
      call: try
      locks: [b]
      start: 13.105s
      again: 1
      hold: 6.788s
    - client: 0
      call: other-library
      locks: [a]
      start: 7.009s
      hold: 3s
faults:
    - kind: stall
      at: 56.066s
      for: 22.281s
      masters: [0, 2]
    - kind: swallow
      at: 8.247s
      for: 10.004s
      clients: [2]
      masters: [2, 3]
