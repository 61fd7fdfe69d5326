package redlock_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

func TestDefaultWaitIsHalfTheMinimumHold(t *testing.T) {
	const hold, step = 4 * time.Second, 50 * time.Millisecond
	ctx := context.Background()
	calls := map[string]func(*redlock.Client, ...redlock.Option) error{
		"Do":      func(c *redlock.Client, o ...redlock.Option) error { return c.Do(ctx, "job", doNothing, o...) },
		"Acquire": func(c *redlock.Client, o ...redlock.Option) error { return errorOf(c.Acquire(ctx, "job", o...)) },
		"Names":   func(c *redlock.Client, o ...redlock.Option) error { return errorOf(c.Names(o...).Lock(ctx, "job")) },
		"AcquireAll": func(c *redlock.Client, o ...redlock.Option) error {
			return errorOf(c.AcquireAll(ctx, []string{"a", "job"}, o...))
		},
	}
	withHold := []redlock.Option{redlock.WithMinHold(hold)}
	sources := map[string]struct{ client, call []redlock.Option }{"client": {client: withHold}, "call": {call: withHold}}
	for name, call := range calls {
		for source, opts := range sources {
			t.Run(name+"/hold of the "+source, inBubble(func(t *testing.T) {
				m, client := clientInMemory(t, opts.client...)
				require.NoError(t, m.client(t).Do(ctx, "job", doNothing, withHold...))

				took, err := m.measure(t, step, func() error { return call(client, opts.call...) })

				requireOnlyError(t, err, redlock.ErrHeld)
				assert.InDelta(t, hold/2, took, float64(2*step))
			}))
		}
	}
}

func TestOtherWaitsOutlastTheMinimumHold(t *testing.T) {
	ctx := context.Background()
	calls := map[string]func(*redlock.Client) error{
		"WithMaxWait": func(c *redlock.Client) error {
			return c.Do(ctx, "job", doNothing, redlock.WithMaxWait(redlock.NoLimit))
		},
		"a call without the hold": func(c *redlock.Client) error {
			return c.Do(ctx, "job", doNothing, redlock.WithMinHold(0))
		},
		"Lead": func(c *redlock.Client) error { return c.Lead(ctx, "job", doNothing) },
		"Revoke": func(c *redlock.Client) error {
			status, err := c.Status(ctx, "job")
			if err != nil {
				return err
			}
			return c.Revoke(ctx, status.Holders)
		},
	}
	for name, call := range calls {
		t.Run(name, inBubble(func(t *testing.T) {
			m, client := clientInMemory(t, redlock.WithMinHold(time.Second))
			mustAcquire(t, m.client(t), "job")

			took, err := m.measure(t, 100*time.Millisecond, func() error { return call(client) })

			require.NoError(t, err)
			assert.GreaterOrEqual(t, took, redlock.DefaultTTL)
		}))
	}
}
