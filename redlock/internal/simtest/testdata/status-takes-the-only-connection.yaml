seed: 9508
length: 26s
masters: [{}, {}, {}, {}, {}, {}]
clients:
    - trips: {0: 87.51ms, 1: 109ms, 2: 108ms, 3: 112ms, 4: 51.044ms, 5: 50.853ms}
      ttl: 3s
      timeout: 150ms
callers:
    - client: 0
      call: try
      locks: [b]
      start: 3.243s
      hold: 6.745s
      slots: 3
    - client: 0
      call: revoke
      locks: [a]
      start: 3.005s
      hold: 400ms
