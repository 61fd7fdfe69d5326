# The client must repeat the extension long before its master timeout has passed.
seed: 296
length: 13s
masters: [{}, {}, {}]
clients:
    - trips: {0: 1.081ms, 1: 1.601ms, 2: 772µs}
      ttl: 6s
      timeout: 4.395s
callers:
    - client: 0
      call: acquire
      locks: [a]
      hold: 12s
      autoextend: -1ns
      slots: 2
faults:
    - kind: refuse
      at: 1.683s
      for: 1.097s
      clients: [0]
      masters: [0, 1, 2]
