package workload

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// fake is a host, a lock without rivals, and a resource that refuses the first write.
type fake struct {
	chaos.Hold
	clock clock.Clock
	held  error
	wrote int
}

func (f *fake) Elapsed() time.Duration                              { return f.clock.Now().Boot }
func (f *fake) Random(time.Duration) time.Duration                  { return 0 }
func (f *fake) Think(chaos.Hold) error                              { return nil }
func (f *fake) Acquire(context.Context, string) (chaos.Hold, error) { return f, f.held }
func (f *fake) Token() redlock.Token                                { return 1 }
func (f *fake) Release(context.Context) error                       { return nil }
func (f *fake) Read(redlock.Token) (chaos.Snapshot, error) {
	return chaos.Snapshot{Value: f.wrote}, nil
}
func (f *fake) Write(_ redlock.Token, _ chaos.Snapshot, value int) (chaos.Snapshot, error) {
	if f.wrote++; f.wrote == 1 {
		return chaos.Snapshot{}, chaos.ErrStale
	}
	return chaos.Snapshot{}, nil
}

func run(f *fake, times int) (writes int, err error) {
	f.clock = clock.Runtime()
	c := Client{Host: f, Clock: f.clock, Locker: f, Resource: f, TTL: time.Second}
	return c.Run(context.Background(), chaos.Counter, times)
}

func TestRunCountsOnlyAcknowledgedWrites(t *testing.T) {
	if writes, err := run(&fake{}, 3); writes != 2 || err != nil {
		t.Errorf("%d writes, %v", writes, err)
	}
}

func TestRunGivesUpAfterMaxWaitLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		_, err := run(&fake{held: redlock.ErrHeld}, 1)
		if took := time.Since(start); !errors.Is(err, ErrGaveUp) || took.Truncate(time.Second) != chaos.MaxWait*time.Second {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

// heldLock is never free. Its wait ends a moment before the caller's timeout, as it can if the client has another clock.
type heldLock struct{ *fake }

func (l heldLock) Wait(ctx context.Context, _ string, maxWait time.Duration) (chaos.Hold, error) {
	if maxWait < 100*time.Microsecond {
		l.clock.Sleep(ctx, maxWait) // even this takes time
		return nil, redlock.ErrInvalid
	}
	l.clock.Sleep(ctx, maxWait-RetryDelay-time.Microsecond)
	return nil, l.held
}

func TestAcquireKeepsTheReasonIfAlmostNoTimeIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{held: redlock.ErrHeld, clock: clock.Runtime()}
		c := Client{Host: f, Clock: f.clock, Locker: heldLock{f}}
		if _, err := c.Acquire(time.Second); !errors.Is(err, redlock.ErrHeld) {
			t.Error(err)
		}
	})
}
