# The master has granted, and has missed the confirmation. The rollback must not wait for it again.
seed: 8016984
length: 2m44.136s
masters: [{ahead: 3s, drift: 0.004}, {}, {}]
clients:
    - trips: {0: 163µs, 1: 84µs, 2: 70µs}
      ttl: 10s
    - trips: {0: 549µs, 1: 897µs, 2: 868µs}
      ttl: 10s
      starts: true
callers:
    - client: 1
      call: try
      locks: ["0"]
      start: 100ms
    - client: 0
      call: try
      locks: ["0"]
      start: 500ms
      hold: 2.5s
    - client: 1
      call: acquire
      locks: ["0"]
      start: 510ms
      hold: 20ms
    - client: 0
      call: try
      locks: ["0"]
      start: 47.712s
    - client: 1
      call: acquire
      locks: ["0"]
      start: 48.712s
      hold: 1s
    - client: 0
      call: acquire
      locks: ["0"]
      start: 49.212s
    - client: 1
      call: try
      locks: ["0"]
      start: 54.812s
    - client: 0
      call: try
      locks: ["0"]
      start: 55.212s
      hold: 2.5s
    - client: 1
      call: acquire
      locks: ["0"]
      start: 55.222s
      hold: 20ms
    - client: 0
      call: try
      locks: ["0"]
      start: 1m42.424s
    - client: 1
      call: acquire
      locks: ["0"]
      start: 1m43.424s
      hold: 1s
    - client: 0
      call: acquire
      locks: ["0"]
      start: 1m43.924s
faults:
    - kind: no-replies
      for: 712ms
      clients: [0]
      masters: [0]
      aim: {client: 0, step: confirm}
