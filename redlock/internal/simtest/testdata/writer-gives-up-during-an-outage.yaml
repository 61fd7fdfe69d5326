seed: 102633
length: 1m33.654s
masters: [{}, {}]
clients:
    - trips: {0: 78µs, 1: 92µs}
      ttl: 4s
    - trips: {0: 187µs, 1: 101µs}
      ttl: 4s
callers:
    - client: 0
      call: acquire
      locks: ["0"]
      start: 500ms
      hold: 1s
      shared: true
    - client: 1
      call: acquire
      locks: ["0"]
      start: 25.218s
      hold: 1s
    - client: 0
      call: acquire
      locks: ["0"]
      start: 25.718s
    - client: 0
      call: acquire
      locks: ["0"]
      start: 31.718s
      hold: 1s
      shared: true
    - client: 1
      call: do
      locks: ["0"]
      start: 31.218s
      hold: 8s
      shared: true
faults:
    - kind: cut
      for: 1.218s
      clients: [0]
      masters: [0, 1]
      aim: {client: 0, step: subscribe, ran: true}
    - kind: cancel
      clients: [0]
      aim: {client: 0, step: subscribe, ran: true, after: 503ms}
