# The crowd of client 1 needs several turns, and the other clients pass its last member in between.
seed: 3508
length: 26s
masters: [{}]
clients:
  - {trips: {0: 816µs}, ttl: 2s, otherlibraries: true}
  - {trips: {0: 1.266ms}, ttl: 2s, otherlibraries: true}
  - {trips: {0: 903µs}, ttl: 2s, otherlibraries: true}
callers:
  - {client: 0, call: names, locks: [a], start: 53.118ms, again: 16, hold: 500ms}
  - {client: 1, call: acquire, locks: [a], start: 1.767s, again: 2, rest: 1s, hold: 500ms, crowd: {ahead: 7, behind: 5, hold: 5.402ms}}
  - {client: 2, call: names, locks: [a], start: 1.415s, again: 2, rest: 1s, hold: 500ms}
