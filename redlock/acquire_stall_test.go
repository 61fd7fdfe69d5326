package redlock_test

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// whileTimePasses runs a call against masters that have delays.
func (m *memoryMasters) whileTimePasses(t *testing.T, call func(context.Context) error) error {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- call(t.Context()) }()
	m.passUntil(t, "the call returns", 5*time.Millisecond, func() bool { return len(done) > 0 })
	return <-done
}

func TestShortTTLOutlastsAStallIfTheQuorumNeedsAllMasters(t *testing.T) {
	const ms = time.Millisecond
	type options = []redlock.Option
	for name, test := range map[string]struct {
		masters    int
		ttl, stall time.Duration
		opts       options
		want       error
	}{
		"one master":           {1, 2000 * ms, 300 * ms, nil, nil},
		"two masters":          {2, 2000 * ms, 300 * ms, nil, nil},
		"three of three":       {3, 2000 * ms, 300 * ms, options{redlock.WithQuorum(3)}, nil},
		"a reader":             {1, 2000 * ms, 300 * ms, options{redlock.WithShared()}, nil},
		"a slot":               {1, 2000 * ms, 300 * ms, options{redlock.WithSlots(2)}, nil},
		"automatic extensions": {1, 2000 * ms, 300 * ms, options{redlock.WithAutoExtend(time.Minute)}, nil},
		"as for a long TTL":    {1, 2000 * ms, 490 * ms, nil, nil},
		"but no longer":        {1, 2000 * ms, 510 * ms, nil, redlock.ErrNoQuorum},
		"most of the lease":    {1, 400 * ms, 300 * ms, nil, redlock.ErrNoQuorum},
		"the user's timeout":   {1, 2000 * ms, 300 * ms, options{redlock.WithMasterTimeout(100 * ms)}, redlock.ErrNoQuorum},
		"two of three":         {3, 2000 * ms, 300 * ms, nil, redlock.ErrNoQuorum},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			m := newMemoryMasters(test.masters)
			for range test.masters {
				m.delays = append(m.delays, test.stall)
			}
			client := m.client(t)
			err := m.whileTimePasses(t, func(ctx context.Context) error {
				l, err := client.TryAcquire(ctx, "lock", append(test.opts, redlock.WithTTL(test.ttl))...)
				if err != nil {
					return err
				}
				must(t, l.Extend(ctx))
				must(t, l.Release(ctx))
				return nil
			})
			if test.want == nil {
				must(t, err)
			} else {
				requireOnlyError(t, err, test.want)
			}
		}))
	}
}
