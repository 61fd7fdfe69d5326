package schemes

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// ticksPerLease is how often the watchdog extends the lock.
const ticksPerLease = 3

// An extensionCounter counts the extensions that clients send, including any that it drops.
type extensionCounter struct {
	sent           int
	dropEveryOther bool // starting with the first
}

func (c *extensionCounter) beforeRequest(_ int, command string) error {
	if command != transport.OpExtend.String() {
		return nil
	}
	c.sent++
	if c.dropEveryOther && c.sent%2 == 1 {
		return errLost
	}
	return nil
}

// countExtensions counts the extensions sent from now on.
func (s *setup) countExtensions() *extensionCounter {
	c := new(extensionCounter)
	s.masters.before = c.beforeRequest
	return c
}

func TestWatchdogExtendsUntilRelease(t *testing.T) {
	s := newSetup(t, singleWatchdog)
	extensions := s.countExtensions()
	timers := &timerCounter{Clock: s.clock}
	hold := s.mustAcquire(s.newClientWithClock(timers))

	s.clock.Advance(10 * ttl)

	assert.Equal(t, 10*ticksPerLease, extensions.sent)
	s.assertAcquireFails(s.newClient(), redlock.ErrHeld)

	s.assertReleases(hold)

	assert.Zero(t, timers.pending, "a tick is still scheduled")
}

// If every other extension is lost, one still arrives every two thirds of a lease, which keeps the
// lock.
func TestWatchdogRetriesAtTheNextTick(t *testing.T) {
	s := newSetup(t, singleWatchdog)
	extensions := s.countExtensions()
	extensions.dropEveryOther = true
	s.mustAcquire(s.newClient())

	s.clock.Advance(10 * ttl)

	assert.Equal(t, 10*ticksPerLease, extensions.sent)
	s.assertAcquireFails(s.newClient(), redlock.ErrHeld)
}

// A watchdog is paused along with its process, so it does not prevent the failure in Kleppmann's
// "Protecting a resource with a lock".
func TestSingleWatchdogSignalsNoLoss(t *testing.T) {
	s := newSetup(t, singleWatchdog)
	clientClock := newClock()
	one := s.mustAcquire(s.newClientWithClock(clientClock))
	s.clock.Advance(expiry) // client 1 is paused
	two := s.mustAcquire(s.newClient())
	extensions := s.countExtensions()

	clientClock.Advance(2 * ttl / ticksPerLease) // client 1 and its watchdog resume for two ticks
	assert.Equal(t, 2, extensions.sent)
	assert.Positive(t, one.Remaining(), "client 1 must still consider its lock valid")
	assert.Positive(t, two.Remaining())

	clientClock.Advance(10 * ttl)
	assert.Equal(t, 2+10*ticksPerLease, extensions.sent, "the watchdog must keep trying")

	assert.ErrorIs(t, one.Release(t.Context()), redlock.ErrHeld)
	s.assertReleases(two)
}

// A tick schedules the next one after its extension returns. It must not do so if Release was called
// in the meantime.
func TestReleaseDuringAnExtensionStopsTheWatchdog(t *testing.T) {
	s := newSetup(t, singleWatchdog)
	timers := &timerCounter{Clock: s.clock}
	hold := s.mustAcquire(s.newClientWithClock(timers))
	released := make(chan struct{})
	startRelease := func() error {
		go func() {
			defer close(released)
			s.assertReleases(hold)
		}()
		// Hold back the extension until Release is waiting for it, which it does by sleeping on the clock.
		for s.clock.Waiters() == 0 {
			runtime.Gosched()
		}
		return nil
	}
	s.masters.before = onFirst(onlyMaster, transport.OpExtend.String(), startRelease)

	s.clock.Advance(ttl / ticksPerLease) // runs the first tick
	<-released

	assert.Zero(t, timers.pending, "a tick is still scheduled")
	assert.Empty(t, s.masters.value(onlyMaster))
}

// timerCounter is a clock that counts pending timers.
type timerCounter struct {
	clock.Clock
	pending int
}

func (c *timerCounter) AfterFunc(d time.Duration, f func()) (stop func() bool) {
	c.pending++
	cancel := c.Clock.AfterFunc(d, func() {
		c.pending--
		f()
	})
	return func() bool {
		stopped := cancel()
		if stopped {
			c.pending--
		}
		return stopped
	}
}

// With the runtime's clock, the watchdog runs on its own goroutine, so the race detector can check it
// against the holder's calls.
func TestWatchdogRunsConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSetup(t, singleWatchdog)
		s.masters.clock = clock.Runtime()
		var extensions atomic.Int32
		s.masters.after = func(_ int, command string) error {
			if command == transport.OpExtend.String() {
				extensions.Add(1)
			}
			return nil
		}
		hold := s.mustAcquire(s.newClientWithClock(s.masters.clock))

		const ticks = 6
		for tick := range ticks {
			time.Sleep(ttl / ticksPerLease) // wakes together with the watchdog
			// Even if the test runs first, about two thirds of the lease remain.
			assert.GreaterOrEqual(t, hold.Remaining(), ttl/2, "at tick %d", tick)
			assert.NotEmpty(t, s.masters.value(onlyMaster), "at tick %d", tick)
		}

		synctest.Wait()
		s.assertReleases(hold)
		time.Sleep(ttl)

		assert.Equal(t, int32(ticks), extensions.Load(), "no extension may follow the release")
		assert.Empty(t, s.masters.value(onlyMaster))
	})
}
