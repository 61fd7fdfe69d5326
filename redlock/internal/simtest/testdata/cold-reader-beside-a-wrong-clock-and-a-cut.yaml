# The first answer takes five round trips, and the client waits three times as long again.
seed: 9108003
length: 10.326s
masters: [{}, {ahead: -1h0m0s}, {}]
clients:
    - trips: {0: 31.435ms, 1: 30.775ms, 2: 17.183ms}
      ttl: 10s
      cold: true
callers:
    - client: 0
      call: try
      locks: ["2"]
      start: 1.432s
      hold: 1s
      shared: true
faults:
    - kind: cut
      at: 1.431s
      for: 17.79s
      clients: [0]
      masters: [2]
