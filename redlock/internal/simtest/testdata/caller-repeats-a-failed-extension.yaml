# A caller that extends by itself must repeat a failed extension soon, even with a long master timeout.
seed: 9400059
length: 3s
masters: [{}, {}, {}, {}, {}, {}, {}]
clients:
    - trips: {0: 25ms, 1: 25ms, 2: 25ms, 3: 25ms, 4: 25ms, 5: 25ms, 6: 25ms}
      ttl: 1s
      timeout: 500ms
      goredis: as-connect
callers:
    - client: 0
      call: acquire
      locks: [a]
      hold: 3s
      extends: true
      slots: 2
faults:
    - kind: restart
      at: 946ms
      for: 200ms
      masters: [0, 1, 2, 3, 4, 5, 6]
