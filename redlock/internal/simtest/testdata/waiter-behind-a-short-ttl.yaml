# With a TTL below a second, the waiter sends a few requests per TTL.
seed: 64
length: 10s
masters: [{}, {}, {}]
clients:
    - trips: {0: 598µs, 1: 756µs, 2: 800µs}
      ttl: 300ms
    - trips: {0: 122µs, 1: 100µs, 2: 155µs}
      ttl: 300ms
callers:
    - client: 0
      call: acquire
      locks: [a]
      hold: 6.251s
      autoextend: -1ns
    - client: 1
      call: acquire
      locks: [a]
      start: 50ms
