package redlock_test

import (
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// Strict mode stored its counters under other keys, and a floor for all of them in a marker key. A lock's first
// token must exceed both its counter there and that floor.
func TestFirstTokenIsAboveTheCountersOfStrictMode(t *testing.T) {
	c := startServers(t, 1) // the Lua of an embedded master has no bit operations
	const floor = 1 << 52   // far above any token that comes from a clock
	// The marker has the master's ID and the floor.
	c.set(transport.MarkerKey, fmt.Sprint("abc ", floor))
	client := c.client()

	tests := map[string]struct {
		lock          string
		counter, want redlock.Token
	}{
		"counter above the floor": {lock: "lock", counter: floor + 100, want: floor + 101},
		"binary lock name":        {lock: "\xff{é}\x00", counter: floor + 200, want: floor + 201},
		"counter below the floor": {lock: "below the floor", counter: 1, want: floor + 1},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			c.forTest(t).set(transport.SharedCounterKey(test.lock), fmt.Sprint(test.counter))

			l := mustAcquire(t, client, test.lock)

			assert.Equal(t, test.want, l.Token())
		})
	}
}

// Strict mode passed its keys through the client's hooks, so they are stored under the prefix.
func TestFirstTokenIsAboveTheCountersOfStrictModeBehindAHook(t *testing.T) {
	const floor = 1 << 52
	for _, name := range []string{"lock", "{}lock"} {
		t.Run(name, func(t *testing.T) {
			c := startServers(t, 1)
			c.set("shop:"+transport.MarkerKey, fmt.Sprint("abc ", floor))
			c.set("shop:"+transport.SharedCounterKey(name), fmt.Sprint(floor+100))
			master := open(t, redis.Options{Addr: c.addrs()[0]})
			master.AddHook(newPrefixHook())

			l := mustAcquire(t, newClient(t, list(master)), name)

			assert.EqualValues(t, floor+101, l.Token())
		})
	}
}
