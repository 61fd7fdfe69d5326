seed: 104234
length: 1.37s
masters: [{}, {}, {}, {}, {}, {}, {ahead: -3s, drift: 0.004}]
clients:
    - trips: {0: 999µs, 1: 438µs, 2: 760µs, 3: 971µs, 4: 348µs, 5: 689µs, 6: 846µs}
      ttl: 1s
      retention: 10s
    - trips: {0: 7.9ms, 1: 7.909ms, 2: 5.064ms, 3: 4.893ms, 4: 8.399ms, 5: 8.48ms, 6: 6.958ms}
      ttl: 1s
      goredis: as-connect
callers:
    - client: 0
      call: try
      locks: [a]
      start: 191ms
      again: 2
      hold: 145ms
      linger: 500ms
      maxwait: 50ms
    - client: 1
      call: try
      locks: [a]
      start: 491ms
      again: 4
      hold: 1.767s
      linger: 500ms
      ttl: 3s
      maxwait: -1ns
    - client: 1
      call: try
      locks: [b]
      start: 3.491ms
      again: 2
      rest: 403ms
      hold: 1.956s
      linger: 500ms
      reenters: true
    - client: 0
      call: bad-input
      locks: [a]
      start: 220ms
      hold: 100ms
faults:
    - kind: swallow
      at: 369ms
      for: 650ms
      clients: [1]
      masters: [3, 4, 5]
    - kind: refuse
      at: 2.713ms
      for: 9.266ms
      clients: [1]
      masters: [0, 3, 5]
    - kind: stall
      at: 297ms
      for: 311ms
      masters: [0, 1, 4, 5, 6]
    - kind: restart
      at: 990ms
      for: 239ms
      masters: [1, 2, 3, 4, 6]
