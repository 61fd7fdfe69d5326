# The next caller of a client wakes at the end of its gap. It must not overtake the handover.
seed: 1
length: 20s
masters: [{}]
clients:
  - {trips: {0: 1ms}, ttl: 10s, otherlibraries: true}
  - {trips: {0: 1ms}, ttl: 10s, otherlibraries: true}
callers:
  - {client: 0, call: do, locks: [a], again: 30, hold: 500ms}
  - {client: 1, call: acquire, locks: [a], start: 250ms, again: 15, hold: 50ms, rest: 300ms}
