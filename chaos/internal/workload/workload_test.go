package workload

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// fake is everything that a Client depends on: a host, a lock, and a resource. The lock is granted
// unless acquireErr is set, and the resource refuses only the first write.
type fake struct {
	chaos.Hold
	clock      clock.Clock
	acquireErr error
	writes     int // including the refused one
}

func (f *fake) Elapsed() time.Duration                              { return f.clock.Now().Boot }
func (f *fake) Random(time.Duration) time.Duration                  { return 0 }
func (f *fake) Think(chaos.Hold) error                              { return nil }
func (f *fake) Acquire(context.Context, string) (chaos.Hold, error) { return f, f.acquireErr }
func (f *fake) Token() redlock.Token                                { return 1 }
func (f *fake) Release(context.Context) error                       { return nil }

func (f *fake) Read(redlock.Token, string) (chaos.Snapshot, error) {
	return chaos.Snapshot{Value: f.writes}, nil
}

func (f *fake) Write(_ redlock.Token, _ string, _ chaos.Snapshot, value int) (chaos.Snapshot, error) {
	f.writes++
	if f.writes == 1 {
		return chaos.Snapshot{}, chaos.ErrStale
	}
	return chaos.Snapshot{}, nil
}

// newClient returns a client with a lease of 1 s that uses f for everything.
func newClient(f *fake) Client {
	f.clock = clock.Runtime()
	return Client{Host: f, Clock: f.clock, Locker: f, Resource: f, TTL: time.Second}
}

func TestRunCountsOnlyAcknowledgedWrites(t *testing.T) {
	const rounds = 3
	client := newClient(&fake{})

	writes, err := client.Run(t.Context(), chaos.Counter, rounds)

	require.NoError(t, err)
	assert.Equal(t, rounds-1, writes, "the resource refuses the first write")
}

func TestRunGivesUpAfterMaxWaitLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rounds = 1
		client := newClient(&fake{acquireErr: redlock.ErrHeld})
		start := time.Now()

		_, err := client.Run(t.Context(), chaos.Counter, rounds)

		assert.ErrorIs(t, err, ErrGaveUp)
		leasesWaited := int(time.Since(start) / client.TTL)
		assert.Equal(t, chaos.MaxWait, leasesWaited)
	})
}

// heldLock is never free. Its Wait returns slightly early, as it can if the lock uses another clock,
// so that the client has only a microsecond left after its retry delay.
type heldLock struct{ *fake }

func (l heldLock) Wait(ctx context.Context, _ string, maxWait time.Duration) (chaos.Hold, error) {
	const shortestValidWait = 100 * time.Microsecond
	if maxWait < shortestValidWait {
		l.clock.Sleep(ctx, maxWait) // uses up the rest of the timeout
		return nil, redlock.ErrInvalid
	}
	l.clock.Sleep(ctx, maxWait-RetryDelay-time.Microsecond)
	return nil, l.acquireErr
}

// A final wait of a microsecond would fail with ErrInvalid, and hide that the lock was held.
func TestAcquireKeepsTheReasonIfAlmostNoTimeIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{acquireErr: redlock.ErrHeld, clock: clock.Runtime()}
		client := Client{Host: f, Clock: f.clock, Locker: heldLock{f}}

		_, err := client.Acquire(time.Second)

		assert.ErrorIs(t, err, redlock.ErrHeld)
	})
}
