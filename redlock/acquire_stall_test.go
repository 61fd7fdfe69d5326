package redlock_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

// If no master can be spared, a lock with a short TTL waits as long for a reply as one with the
// default TTL does, 500 ms, unless that would use up most of its lease.
func TestShortTTLOutlastsAStallIfTheQuorumNeedsAllMasters(t *testing.T) {
	const ms = time.Millisecond
	type options = []redlock.Option
	tests := map[string]struct {
		masters    int
		ttl, stall time.Duration
		opts       options
		want       error
	}{
		"one master": {
			masters: 1, ttl: 2000 * ms, stall: 300 * ms,
		},
		"two masters": {
			masters: 2, ttl: 2000 * ms, stall: 300 * ms,
		},
		"quorum of three out of three": {
			masters: 3, ttl: 2000 * ms, stall: 300 * ms, opts: options{redlock.WithQuorum(3)},
		},
		"reader": {
			masters: 1, ttl: 2000 * ms, stall: 300 * ms, opts: options{redlock.WithShared()},
		},
		"slot": {
			masters: 1, ttl: 2000 * ms, stall: 300 * ms, opts: options{redlock.WithSlots(2)},
		},
		"automatic extensions": {
			masters: 1, ttl: 2000 * ms, stall: 300 * ms, opts: options{redlock.WithAutoExtend(time.Minute)},
		},
		"stall just under the timeout": {
			masters: 1, ttl: 2000 * ms, stall: 490 * ms,
		},
		"stall just over the timeout": {
			masters: 1, ttl: 2000 * ms, stall: 510 * ms, want: redlock.ErrNoQuorum,
		},
		"stall for most of the lease": {
			masters: 1, ttl: 400 * ms, stall: 300 * ms, want: redlock.ErrNoQuorum,
		},
		"explicit master timeout": {
			masters: 1,
			ttl:     2000 * ms,
			stall:   300 * ms,
			opts:    options{redlock.WithMasterTimeout(100 * ms)},
			want:    redlock.ErrNoQuorum,
		},
		"quorum of two out of three": {
			masters: 3, ttl: 2000 * ms, stall: 300 * ms, want: redlock.ErrNoQuorum,
		},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			m := newMemoryMasters(test.masters)
			m.delayAll(test.stall)
			client := m.client(t)
			ctx := t.Context()

			_, err := m.measure(t, 5*ms, func() error {
				l, err := client.TryAcquire(ctx, "lock", append(test.opts, redlock.WithTTL(test.ttl))...)
				if err != nil {
					return err
				}
				assert.NoError(t, l.Extend(ctx))
				assert.NoError(t, l.Release(ctx))
				return nil
			})

			if test.want == nil {
				require.NoError(t, err)
			} else {
				requireOnlyError(t, err, test.want)
			}
		}))
	}
}
