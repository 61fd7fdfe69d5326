//go:build unix && !race

package memory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/internal/transport/memory"
)

var epoch = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// Redis compares whole milliseconds, and expires a key only once its deadline has passed.
func TestModelKeepsAKeyInTheMillisecondOfItsExpiry(t *testing.T) {
	const ttl = time.Second
	const lock, counter = "lock", "{lock}:fence"
	plain := func(words ...string) step { return step{command: words} }
	script := func(op transport.Op) step {
		return step{batch: []transport.Request{{Op: op, Name: lock, Value: "1", TTL: ttl, Retention: ttl}}}
	}
	acquire, release := script(transport.OpAcquire), script(transport.OpRelease)
	confirm, extend, repair := script(transport.OpConfirm), script(transport.OpExtend), script(transport.OpRepair)
	setOwnKey := plain("SET", lock, "1") // without an expiry

	tests := []struct {
		name  string
		key   string
		steps []step // give the key a TTL of 1 s
	}{
		{name: "SET PX", key: lock, steps: []step{plain("SET", lock, "1", "PX", "1000")}},
		{name: "SET NX PX", key: lock, steps: []step{plain("SET", lock, "1", "NX", "PX", "1000")}},
		{name: "PEXPIRE", key: lock, steps: []step{plain("SETNX", lock, "1"), plain("PEXPIRE", lock, "1000")}},
		{name: "SET PX, INCR", key: lock, steps: []step{plain("SET", lock, "1", "PX", "1000"), plain("INCR", lock)}},
		{name: "acquire", key: lock, steps: []step{acquire}},
		{name: "repeated acquire", key: lock, steps: []step{acquire, acquire}},
		{name: "extend", key: lock, steps: []step{setOwnKey, extend}},
		{name: "repair", key: lock, steps: []step{repair}},

		{name: "counter after acquire", key: counter, steps: []step{acquire}},
		{name: "counter after confirm", key: counter, steps: []step{setOwnKey, confirm}},
		{name: "counter after extend", key: counter, steps: []step{setOwnKey, extend}},
		{name: "counter after repair", key: counter, steps: []step{repair}},
		{name: "counter after release", key: counter, steps: []step{acquire, release}},
	}
	checks := []struct {
		elapsed    time.Duration
		wantExists bool
	}{
		{elapsed: -time.Hour, wantExists: true}, // the clock has jumped back
		{elapsed: 0, wantExists: true},
		{elapsed: ttl - time.Millisecond, wantExists: true},
		{elapsed: ttl, wantExists: true},
		{elapsed: ttl + time.Millisecond - time.Nanosecond, wantExists: true},
		{elapsed: ttl + time.Millisecond, wantExists: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			for _, check := range checks {
				store := storeAfter(tt.steps)

				_, exists, err := store.Do(epoch.Add(check.elapsed), "GET", tt.key)

				require.NoError(t, err)
				assert.Equal(t, check.wantExists, exists, "whether the key exists after %v", check.elapsed)
			}
		})
	}
}

// storeAfter returns a new store that has run steps at epoch. Each is a command or a single request.
func storeAfter(steps []step) *memory.Store {
	store := new(memory.Store)
	for _, s := range steps {
		if s.command != nil {
			store.Do(epoch, s.command...)
		} else {
			store.Run(&s.batch[0], epoch)
		}
	}
	return store
}
