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

// The first shard is down, and a rival holds a lock on the second. Both shards belong to one master,
// but the errors for the two locks must differ.
func TestAcquireReportsAnOutageOnlyForLocksOnTheDeadShard(t *testing.T) {
	const concurrentCallers = 8
	c := startMasters(t, 2) // the servers of the two shards
	rival := newClient(t, c.twoShards(c.masters[0].Addr))
	mustAcquire(t, rival, onSecondShard)
	client := newClient(t, c.twoShards(c.masters[0].Addr))
	acquireExtendRelease(t, client, onFirstShard)
	c.kill(0)

	tests := []struct {
		name, lock    string
		want, wantNot error
	}{
		{name: "dead shard", lock: onFirstShard, want: redlock.ErrNoQuorum, wantNot: redlock.ErrHeld},
		{name: "live shard", lock: onSecondShard, want: redlock.ErrHeld, wantNot: redlock.ErrNoQuorum},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var callers sync.WaitGroup
			for range concurrentCallers {
				callers.Go(func() {
					_, err := client.Acquire(bounded(t), test.lock, redlock.WithMaxWait(0))

					assert.ErrorIs(t, err, test.want)
					assert.NotErrorIs(t, err, test.wantNot)
				})
			}
			callers.Wait()
		})
	}
}

// This ACL denies access to the waiter list, so a waiter's polls fail. Those failures
// must not make a held lock look like an outage.
func TestAcquireReportsAHeldLockIfTheUserMayNotPoll(t *testing.T) {
	c := startServers(t, 3)
	mustAcquire(t, c.client(), "lock")
	client := c.clientWithNarrowACL() // authenticates as the user "narrow"

	// All three masters deny polls.
	requireWaitersGetErrHeld(t, client)

	// Master 0 allows polls, master 1 is down, and master 2 still denies them. Neither problem blocks
	// a quorum alone.
	c.run("ACL SETUSER narrow ~{lock}:wait", 0)
	c.kill(1)
	requireWaitersGetErrHeld(t, client)
}

// requireWaitersGetErrHeld waits for "lock" during a few attempts. Both that waiter and the callers
// that arrive behind it must get ErrHeld.
func requireWaitersGetErrHeld(t *testing.T, client *redlock.Client) {
	t.Helper()
	const lastAttempt = 4
	ctx, cancel := context.WithCancel(bounded(t))
	defer cancel()
	attempt := 0
	// This runs at the start of each of the waiter's attempts, when the waiter is sure to be first in the queue.
	// At the last attempt, it also cancels the wait.
	requireNewCallerGetsErrHeld := func(redlock.Op, string) {
		attempt++
		if attempt == 1 {
			return // the waiter polls between attempts, so no poll has been denied yet
		}
		_, err := client.Acquire(ctx, "lock", redlock.WithMaxWait(0))
		requireOnlyError(t, err, redlock.ErrHeld)
		if attempt == lastAttempt {
			cancel()
		}
	}

	_, err := client.Acquire(ctx, "lock",
		redlock.WithRetry(time.Millisecond, 10*time.Millisecond),
		redlock.WithTrace(&redlock.Trace{RoundStarted: requireNewCallerGetsErrHeld}))

	require.ErrorIs(t, err, context.Canceled)
	require.ErrorIs(t, err, redlock.ErrHeld)
}
