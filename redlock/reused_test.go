package redlock_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func TestCallsCopyTheNameOfTheLock(t *testing.T) {
	ctx, nothing := context.Background(), func(context.Context, *redlock.Lock) error { return nil }
	for call, use := range map[string]func(c *redlock.Client, name string) error{
		"Acquire":    func(c *redlock.Client, name string) error { return second(c.Acquire(ctx, name)) },
		"TryAcquire": func(c *redlock.Client, name string) error { return second(c.TryAcquire(ctx, name)) },
		"AcquireAll": func(c *redlock.Client, name string) error { return second(c.AcquireAll(ctx, []string{name})) },
		"Do":         func(c *redlock.Client, name string) error { return c.Do(ctx, name, nothing) },
		"Lead":       func(c *redlock.Client, name string) error { return c.Lead(ctx, name, nothing) },
		"Status":     func(c *redlock.Client, name string) error { return second(c.Status(ctx, name, redlock.WithSlots(1))) },
		"CheckStuck": func(c *redlock.Client, name string) error { return c.CheckStuck(ctx, name) },
	} {
		t.Run(call, func(t *testing.T) {
			m, client := clientInMemory(t)
			testenv.Reused("item", func(name string) { must(t, use(client, name)) })
			if len(m.sent) == 0 {
				t.Fatal("nothing was sent")
			}
			for _, r := range m.sent { // a request for a slow master would still be in its queue
				if r.Name != "item" {
					t.Errorf("a request to %v has the name %q", r.Op, r.Name)
				}
			}
		})
	}
}

func TestHandoverOutlivesTheCallersName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		waiter := locks.NewClient()
		testenv.Reused("item", func(name string) {
			must(t, locks.Do(t.Context(), name, func(context.Context, *redlock.Lock) error {
				go waiter.Acquire(t.Context(), "item")
				time.Sleep(time.Second)
				return nil
			}))
		})
		time.Sleep(2 * time.Second) // the client checks the handover
		if !locks.Held("item") || locks.Queues() != 0 {
			t.Errorf("the waiter has the lock: %t, and the first client keeps %d queues", locks.Held("item"), locks.Queues())
		}
	})
}

func TestNamesCopiesTheNamesOfLockAndUnlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		names := locks.Names()
		lock := func(name string) { must(t, second(names.Lock(t.Context(), name))) }
		testenv.Reused("item", lock)
		locks.Expire("item")
		testenv.Reused("item", lock)
		var lost error
		testenv.Reused("item", func(name string) { lost = names.Unlock(t.Context(), name) })
		testenv.ErrorContains(t, lost, `unlock "item"`)
		must(t, names.Unlock(t.Context(), "item"))
	})
}

func TestWithOwnerCopiesTheName(t *testing.T) {
	var owner redlock.Option
	testenv.Reused("billing", func(name string) { owner = redlock.WithOwner(name) })
	m, _ := lockInMemory(t, owner)
	if value := m.get("lock")[0]; !strings.HasSuffix(value, " billing") {
		t.Errorf("the key has the value %q", value)
	}
}
