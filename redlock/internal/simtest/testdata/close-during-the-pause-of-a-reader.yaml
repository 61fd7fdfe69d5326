seed: 91000038
length: 1.3s
masters: [{}, {}, {}, {}, {}]
clients:
    - trips: {0: 1.832ms, 1: 1.51ms, 2: 1.771ms}
      ttl: 1s
    - trips: {0: 444µs, 1: 502µs, 2: 843µs, 3: 864µs, 4: 551µs}
      quorum: 4
      ttl: 1s
    - trips: {0: 778µs, 1: 358µs, 2: 815µs}
      ttl: 1s
    - trips: {0: 36.085ms, 1: 17.803ms, 2: 26.136ms, 3: 16.057ms, 4: 34.283ms}
      quorum: 4
      ttl: 1s
callers:
    - client: 1
      call: try
      locks: [a]
      start: 908ms
      again: 1
      hold: 6.712ms
      shared: true
    - client: 2
      call: try
      locks: [b]
      start: 243ms
      again: 3
      hold: 18.906ms
      shared: true
    - client: 2
      call: try
      locks: [a]
      start: 298ms
      rest: 293ms
      hold: 1.611s
      autoextend: -1ns
      shared: true
