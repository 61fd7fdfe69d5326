package redlock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests pass names through testenv.Reused, which overwrites a string's memory after the call,
// as some web frameworks do. If the client keeps "item" without copying it, the name turns into "####".

func TestCallsCopyTheLockName(t *testing.T) {
	ctx := context.Background()
	tests := map[string]func(c *redlock.Client, name string) error{
		"Acquire":    func(c *redlock.Client, name string) error { return errorOf(c.Acquire(ctx, name)) },
		"TryAcquire": func(c *redlock.Client, name string) error { return errorOf(c.TryAcquire(ctx, name)) },
		"AcquireAll": func(c *redlock.Client, name string) error { return errorOf(c.AcquireAll(ctx, []string{name})) },
		"Do":         func(c *redlock.Client, name string) error { return c.Do(ctx, name, doNothing) },
		"Lead":       func(c *redlock.Client, name string) error { return c.Lead(ctx, name, doNothing) },
		"Status": func(c *redlock.Client, name string) error {
			return errorOf(c.Status(ctx, name, redlock.WithSlots(1)))
		},
		"CheckStuck": func(c *redlock.Client, name string) error { return c.CheckStuck(ctx, name) },
	}
	for call, use := range tests {
		t.Run(call, func(t *testing.T) {
			m, client := clientInMemory(t)

			testenv.Reused("item", func(name string) { require.NoError(t, use(client, name)) })

			require.NotEmpty(t, m.sent)
			for _, r := range m.sent { // a request for a slow master would still be in its queue
				assert.Equal(t, "item", r.Name, "the name in a request to %v", r.Op)
			}
		})
	}
}

// After a release that wakes a waiter, the client checks the handover in the background. By then Do has returned
// and the name is overwritten, but the client must still find and delete its queue for that name.
func TestHandoverOutlivesTheCallersName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		waiter := locks.NewClient()

		testenv.Reused("item", func(name string) {
			err := locks.Do(t.Context(), name, func(context.Context, *redlock.Lock) error {
				go waiter.Acquire(t.Context(), "item")
				time.Sleep(time.Second)
				return nil
			})
			require.NoError(t, err)
		})
		time.Sleep(2 * time.Second) // the client checks the handover

		assert.True(t, locks.Held("item"), "the waiter must have the lock")
		assert.Zero(t, locks.Queues(), "the first client's queues")
	})
}

func TestNamesCopiesTheNamesOfLockAndUnlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		names := locks.Names()
		lock := func(name string) {
			_, err := names.Lock(t.Context(), name)
			require.NoError(t, err)
		}

		testenv.Reused("item", lock)
		locks.Expire("item")
		testenv.Reused("item", lock)
		var lost error
		testenv.Reused("item", func(name string) { lost = names.Unlock(t.Context(), name) })

		// Both locks are still found under their name: first the expired one, whose error quotes it, then the
		// valid one.
		require.ErrorContains(t, lost, `unlock "item"`)
		require.NoError(t, names.Unlock(t.Context(), "item"))
	})
}

func TestWithOwnerCopiesTheName(t *testing.T) {
	var owner redlock.Option
	testenv.Reused("billing", func(name string) { owner = redlock.WithOwner(name) })

	m, _ := lockInMemory(t, owner)

	assert.Regexp(t, " billing$", m.get("lock")[0])
}
