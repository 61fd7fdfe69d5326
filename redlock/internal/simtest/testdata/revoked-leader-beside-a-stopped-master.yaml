# The leader asks again only after its release, which waits for the stopped master.
seed: 819
length: 3m19.5s
masters: [{}, {}, {}]
clients:
    - trips: {0: 780µs, 1: 412µs, 2: 865µs}
      ttl: 10s
    - trips: {0: 920µs, 1: 604µs, 2: 908µs}
      ttl: 10s
callers:
    - client: 0
      call: revoke
      locks: ["0"]
      start: 500ms
      slots: 1
    - client: 1
      call: lead
      locks: ["0"]
      hold: 20s
faults:
    - kind: restart
      for: 12.5s
      clients: [0]
      masters: [0]
      aim: {client: 0, step: revoke}
