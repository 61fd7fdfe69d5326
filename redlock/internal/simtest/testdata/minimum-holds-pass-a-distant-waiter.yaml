# A minimum hold runs out without a handover, so the job may pass the waiter.
seed: 4
length: 3s
masters: [{}, {}, {}, {}, {}]
clients:
    - trips: {0: 1ms, 1: 1ms, 2: 1ms, 3: 1ms, 4: 1ms}
      ttl: 10s
    - trips: {0: 40.118ms, 1: 50.101ms, 2: 54ms, 3: 40.339ms, 4: 59.659ms}
      ttl: 10s
callers:
    - client: 0
      call: try
      locks: [a]
      again: 100
      rest: 25ms
      minhold: 247ms
    - client: 1
      call: acquire
      locks: [a]
      start: 123.5ms
