package redlock_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

func TestAcquireReportsAnOutageOnlyForLocksOnTheDeadShard(t *testing.T) {
	c := startMasters(t, 2)
	mustAcquire(t, newClient(t, c.twoShards(c.masters[0].Addr)), onSecondShard)
	client := newClient(t, c.twoShards(c.masters[0].Addr))
	acquireExtendRelease(t, client, onFirstShard)
	c.kill(0)

	for _, test := range []struct {
		name      string
		want, not error
	}{
		{onFirstShard, redlock.ErrNoQuorum, redlock.ErrHeld},
		{onSecondShard, redlock.ErrHeld, redlock.ErrNoQuorum},
	} {
		var callers sync.WaitGroup
		for range 8 {
			callers.Go(func() {
				_, err := client.Acquire(bounded(t), test.name, redlock.WithMaxWait(0))
				if !errors.Is(err, test.want) || errors.Is(err, test.not) {
					t.Errorf("got %v, want only %q", err, test.want)
				}
			})
		}
		callers.Wait()
	}
}

func TestAcquireReportsAHeldLockIfTheUserMayNotPoll(t *testing.T) {
	c := startServers(t, 3)
	mustAcquire(t, c.client(), "lock")
	client := c.clientWithOldRights()

	// A waiter polls between its attempts, so it has been denied by the start of the second one.
	mustReportHolder := func() {
		t.Helper()
		ctx, cancel := context.WithCancel(bounded(t))
		defer cancel()
		attempts := 0
		callBehindWaiter := func(redlock.Op, string) {
			if attempts++; attempts < 2 {
				return
			}
			_, err := client.Acquire(ctx, "lock", redlock.WithMaxWait(0))
			requireOnlyError(t, err, redlock.ErrHeld)
			if attempts == 4 {
				cancel()
			}
		}

		_, err := client.Acquire(ctx, "lock",
			redlock.WithRetry(time.Millisecond, 10*time.Millisecond),
			redlock.WithTrace(&redlock.Trace{RoundStarted: callBehindWaiter}))

		mustBe(t, err, context.Canceled, redlock.ErrHeld)
	}
	mustReportHolder()

	// Neither the master that still denies polls nor the one that is down blocks a quorum alone.
	c.run("ACL SETUSER old ~{lock}:wait", 0)
	c.kill(1)
	mustReportHolder()
}
