package redlock_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

func TestAcquireReportsAnOutageOnlyForLocksOnTheDeadShard(t *testing.T) {
	c := startMasters(t, 2)
	mustAcquire(t, newClient(t, c.twoShards(c.masters[0].Addr)), onSecondShard)
	client := newClient(t, c.twoShards(c.masters[0].Addr))
	acquireExtendRelease(t, client, onFirstShard)
	c.kill(0)

	for _, test := range []struct {
		name          string
		want, wantNot error
	}{
		{name: onFirstShard, want: redlock.ErrNoQuorum, wantNot: redlock.ErrHeld},
		{name: onSecondShard, want: redlock.ErrHeld, wantNot: redlock.ErrNoQuorum},
	} {
		var callers sync.WaitGroup
		for range 8 {
			callers.Go(func() {
				_, err := client.Acquire(bounded(t), test.name, redlock.WithMaxWait(0))

				assert.ErrorIs(t, err, test.want, "lock %q", test.name)
				assert.NotErrorIs(t, err, test.wantNot, "lock %q", test.name)
			})
		}
		callers.Wait()
	}
}

func TestAcquireReportsAHeldLockIfTheUserMayNotPoll(t *testing.T) {
	c := startServers(t, 3)
	mustAcquire(t, c.client(), "lock")
	client := c.clientWithLegacyACL()

	// A waiter polls between its attempts, so it has been denied by the start of the second one.
	mustReportHolder := func() {
		t.Helper()
		ctx, cancel := context.WithCancel(bounded(t))
		defer cancel()
		attempts := 0
		callBehindWaiter := func(redlock.Op, string) {
			attempts++
			if attempts < 2 {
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

		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, err, redlock.ErrHeld)
	}
	mustReportHolder()

	// Neither the master that still denies polls nor the one that is down blocks a quorum alone.
	c.run("ACL SETUSER old ~{lock}:wait", 0)
	c.kill(1)
	mustReportHolder()
}
