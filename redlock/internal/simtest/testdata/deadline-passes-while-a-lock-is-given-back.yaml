# The deadline passes while the call gives its lock back. The error must match that of the context.
seed: 9302802
length: 6s
masters: [{}, {}, {}]
clients:
    - trips: {0: 103µs, 1: 119µs, 2: 156µs}
      ttl: 1s
      driftfactor: 0.05
callers:
    - client: 0
      call: do
      locks: ["0"]
      start: 100ms
      deadline: 958ms
      hold: 125ms
      minhold: 3s
faults:
    - kind: refuse
      for: 1.25s
      clients: [0]
      masters: [0, 1]
      aim: {client: 0, step: hold}
