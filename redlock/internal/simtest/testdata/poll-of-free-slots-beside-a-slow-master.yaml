# A quorum shows a free slot, so the poll must not wait for the slow master.
seed: 8018862
length: 34.178s
masters: [{}, {}, {}, {}, {}]
clients:
    - trips: {0: 487µs, 1: 495µs, 2: 454µs}
      ttl: 10s
      retry: 100ms
    - trips: {0: 360µs, 1: 886µs, 2: 971µs, 3: 927µs, 4: 554µs}
      quorum: 4
      ttl: 1s
      retry: 100ms
    - trips: {0: 664µs, 1: 551µs, 2: 604µs}
      ttl: 10s
      timeout: 500ms
    - trips: {0: 891µs, 1: 407µs, 2: 527µs}
      ttl: 3s
    - trips: {0: 115µs, 1: 172µs, 2: 193µs, 3: 183µs, 4: 93µs}
      quorum: 4
      ttl: 10s
      retry: 500ms
callers:
    - client: 0
      call: lead
      locks: [a]
      hold: 1000h0m0s
      slots: 3
    - client: 0
      call: lead
      locks: [a]
      hold: 1000h0m0s
      slots: 3
    - client: 0
      call: lead
      locks: [a]
      hold: 1000h0m0s
      slots: 3
    - client: 1
      call: lead
      locks: [a]
      start: 1s
      hold: 100ms
      slots: 3
    - client: 2
      call: lead
      locks: [a]
      start: 1.011795s
      hold: 100ms
      slots: 3
    - client: 3
      call: lead
      locks: [a]
      start: 1.031485s
      hold: 100ms
      slots: 3
    - client: 4
      call: lead
      locks: [a]
      start: 1.055572s
      hold: 100ms
      slots: 3
faults:
    - kind: slow
      amount: 300ms
      clients: [0, 1, 2, 3, 4]
      masters: [4]
    - kind: vanish
      at: 10.178s
      clients: [1, 2, 3, 0]
