# The client finds out only with its next request that its idle connections have died.
seed: 9003666
length: 1m3s
masters: [{}, {}, {}, {}, {}, {}]
clients:
    - trips: {0: 499µs, 1: 704µs, 2: 450µs, 3: 358µs, 4: 588µs, 5: 717µs}
      ttl: 30s
callers:
    - client: 0
      call: acquire
      locks: [a2]
      hold: 30s
    - client: 0
      call: lead
      locks: [a]
      start: 21.151s
faults:
    - kind: drop
      at: 817ms
      clients: [0]
      masters: [0, 1, 2, 3, 4, 5]
