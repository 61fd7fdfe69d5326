seed: 1007
length: 13s
masters: [{ahead: -1h0m0s}, {}, {}]
clients:
    - trips: {0: 598µs, 1: 938µs, 2: 766µs}
      ttl: 2s
    - trips: {0: 273ms, 1: 305ms, 2: 382ms}
      ttl: 10s
      starts: true
    - trips: {0: 9.424ms, 1: 6.656ms, 2: 5.235ms}
      ttl: 2s
      cold: true
callers:
    - client: 1
      call: try
      locks: ["0"]
      start: 848.183986ms
      hold: 500ms
    - client: 2
      call: try
      locks: ["0"]
      start: 996.818167ms
      hold: 500ms
    - client: 1
      call: try
      locks: ["1"]
      start: 1.859737616s
      hold: 500ms
    - client: 2
      call: try
      locks: ["1"]
      start: 1.996923342s
      hold: 500ms
    - client: 0
      call: try
      locks: ["3"]
      start: 3.999554525s
      hold: 500ms
    - client: 1
      call: try
      locks: ["3"]
      start: 3.862379388s
      hold: 500ms
    - client: 0
      call: try
      locks: ["4"]
      start: 4.999642534s
      hold: 500ms
    - client: 2
      call: try
      locks: ["4"]
      start: 4.997589317s
      hold: 500ms
    - client: 0
      call: try
      locks: ["5"]
      start: 5.99959185s
      hold: 500ms
    - client: 1
      call: try
      locks: ["5"]
      start: 5.860989461s
      hold: 500ms
    - client: 2
      call: try
      locks: ["5"]
      start: 5.996892767s
      hold: 500ms
    - client: 0
      call: try
      locks: ["6"]
      start: 6.999603755s
      hold: 500ms
    - client: 0
      call: try
      locks: ["7"]
      start: 7.999556255s
      hold: 500ms
    - client: 1
      call: try
      locks: ["8"]
      start: 8.865026689s
      hold: 500ms
    - client: 2
      call: try
      locks: ["8"]
      start: 8.996924817s
      hold: 500ms
    - client: 0
      call: try
      locks: ["9"]
      start: 9.999547538s
      hold: 500ms
    - client: 1
      call: try
      locks: ["9"]
      start: 9.876737762s
      hold: 500ms
