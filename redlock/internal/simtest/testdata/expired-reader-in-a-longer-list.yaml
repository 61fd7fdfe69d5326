seed: 10054
length: 2m10s
masters: [{}, {}, {}, {}, {}, {}, {}]
clients:
    - trips: {0: 13.882ms, 1: 13.541ms, 2: 6.096ms, 3: 13.698ms, 4: 11.701ms, 5: 12.48ms, 6: 5.754ms}
      ttl: 3s
    - trips: {0: 123ms, 1: 69.056ms, 2: 116ms, 3: 88.302ms, 4: 65.463ms, 5: 89.107ms, 6: 110ms}
      ttl: 30s
callers:
    - client: 1
      call: try
      locks: [a]
      start: 17.598s
      rest: 888ms
      hold: 49.07s
      shared: true
    - client: 0
      call: try
      locks: [a]
      start: 29.953s
      rest: 3.464s
      hold: 47.559s
      linger: 1.5s
      shared: true
