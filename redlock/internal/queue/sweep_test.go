package queue_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/lease"
	"github.com/quorumlock/quorumlock/redlock/internal/queue"
)

// A countingClock counts the timers that have been set.
type countingClock struct {
	*clock.Virtual
	timers int
}

func (c *countingClock) AfterFunc(d time.Duration, f func()) func() bool {
	c.timers++
	return c.Virtual.AfterFunc(d, f)
}

// newSet returns a set, its clock, and a function that puts a holder at the front of a new queue.
func newSet() (*queue.Set, *countingClock, func(name string, ttl time.Duration) *lease.Lease) {
	c := &countingClock{Virtual: clock.NewVirtual(time.Unix(0, 0))}
	s := queue.NewSet(context.Background(), nil, c, 1)
	return s, c, func(name string, ttl time.Duration) *lease.Lease {
		l := &lease.Lease{Name: name, Terms: &lease.Terms{Clock: c}}
		l.Begin(c.Now(), ttl)
		s.Adopt(l, c.Now())
		return l
	}
}

func TestSweepFreesEachQueueSoonAfterItsLeaseExpires(t *testing.T) {
	s, c, hold := newSet()
	extended := hold("extended", time.Minute)
	hold("long", time.Hour)
	c.Advance(time.Second)

	hold("short", time.Second) // the next sweep was planned for the end of the minute
	c.Advance(time.Second + time.Second/2)
	assert.Equal(t, 2, s.Len(), "after the short lease")

	require.True(t, extended.Prolong(c.Now(), 2*time.Minute))
	c.Advance(time.Minute)
	assert.Equal(t, 2, s.Len(), "during the extension")
	c.Advance(time.Minute + time.Second/2)
	assert.Equal(t, 1, s.Len(), "after the extension")

	c.Advance(time.Hour)
	assert.Zero(t, s.Len(), "after all leases")
}

func TestSweepFreesAQueueWhoseLeaseAWallClockStepHasEnded(t *testing.T) {
	s, c, hold := newSet()
	hold("lock", time.Hour)
	c.Advance(time.Second)

	c.StepWall(time.Hour)

	assert.Zero(t, s.Len())
}

func TestSweepSetsNoTimerForEachHeldLock(t *testing.T) {
	s, c, hold := newSet()
	for i := range 100 {
		hold(fmt.Sprint(i), time.Hour)
	}

	c.Advance(2 * time.Hour)

	assert.Zero(t, s.Len(), "queues")
	assert.Equal(t, 2, c.timers, "one sweep to read the leases, and one at their expiry")
}
