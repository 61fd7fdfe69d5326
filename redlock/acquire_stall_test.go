package redlock_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

// The default master timeout is TTL/20, which is 100 ms for a TTL of 2 s. If the quorum needs every
// master, giving up early gains nothing, so the timeout is TTL/2 instead, up to 500 ms.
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
		"stall for most of the lease": { // the timeout is 200 ms
			masters: 1, ttl: 400 * ms, stall: 300 * ms, want: redlock.ErrNoQuorum,
		},
		"explicit master timeout": {
			masters: 1,
			ttl:     2000 * ms,
			stall:   300 * ms,
			opts:    options{redlock.WithMasterTimeout(100 * ms)},
			want:    redlock.ErrNoQuorum,
		},
		"quorum of two out of three": { // a master can be spared, so the timeout is 100 ms
			masters: 3, ttl: 2000 * ms, stall: 300 * ms, want: redlock.ErrNoQuorum,
		},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			m := newMemoryMasters(test.masters)
			m.delayAll(test.stall)
			client := m.client(t)
			ctx := t.Context()

			err := m.advanceDuringCall(t, 5*ms, func() error {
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
