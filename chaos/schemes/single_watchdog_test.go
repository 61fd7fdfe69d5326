package schemes

import (
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// countExtensions counts the extensions. It makes those fail for which fail returns true.
func (s *setup) countExtensions(fail func(n int) bool) *int {
	n := new(int)
	s.masters.before = func(_ int, command string) error {
		if command != transport.OpExtend.String() {
			return nil
		}
		*n++
		if fail(*n) {
			return errLost
		}
		return nil
	}
	return n
}

func TestWatchdogExtendsUntilRelease(t *testing.T) {
	s := newSetup(t, singleWatchdog)
	n := s.countExtensions(func(int) bool { return false })
	timers := &timerCounter{Clock: s.clock}
	h := s.mustAcquire(s.newClientWithClock(timers))
	s.clock.Advance(10 * ttl)
	if *n != 30 {
		t.Errorf("%d extensions in 10 leases", *n)
	}
	s.assertAcquireFails(s.newClient(), redlock.ErrHeld)
	s.assertReleases(h)
	if timers.pending != 0 {
		t.Error("a tick is still planned after the release")
	}
}

func TestWatchdogRetriesAtTheNextTick(t *testing.T) {
	s := newSetup(t, singleWatchdog)
	n := s.countExtensions(func(n int) bool { return n%2 == 1 })
	s.mustAcquire(s.newClient())
	s.clock.Advance(10 * ttl)
	if *n != 30 {
		t.Errorf("%d extensions in 10 leases, of which every other failed", *n)
	}
	s.assertAcquireFails(s.newClient(), redlock.ErrHeld)
}

// Kleppmann, "Protecting a resource with a lock": the watchdog is paused with its process.
func TestSingleWatchdogSignalsNoLoss(t *testing.T) {
	s := newSetup(t, singleWatchdog)
	own := newClock()
	one := s.mustAcquire(s.newClientWithClock(own))
	s.clock.Advance(expiry) // client 1 is paused
	two := s.mustAcquire(s.newClient())
	n := s.countExtensions(func(int) bool { return false })
	own.Advance(ttl * 2 / 3) // client 1 and its watchdog continue
	if *n != 2 || one.Remaining() <= 0 || two.Remaining() <= 0 {
		t.Errorf("want two holders and two failed extensions: %d, %v and %v are left", *n, one.Remaining(), two.Remaining())
	}
	own.Advance(10 * ttl)
	if *n != 32 {
		t.Errorf("it has given up after %d extensions", *n)
	}
	if err := one.Release(t.Context()); !errors.Is(err, redlock.ErrHeld) {
		t.Errorf("the release of 1 ends with %v", err)
	}
	s.assertReleases(two)
}

func TestReleaseDuringAnExtensionEndsTheWatchdog(t *testing.T) {
	s := newSetup(t, singleWatchdog)
	timers := &timerCounter{Clock: s.clock}
	h := s.mustAcquire(s.newClientWithClock(timers))
	released := make(chan struct{})
	s.masters.before = onFirst(0, transport.OpExtend.String(), func() error {
		go func() {
			defer close(released)
			s.assertReleases(h)
		}()
		for s.clock.Waiters() == 0 { // the release waits behind the extension
			runtime.Gosched()
		}
		return nil
	})
	s.clock.Advance(ttl / 3)
	<-released
	if timers.pending != 0 || s.masters.value(0) != "" {
		t.Errorf("%d ticks are planned after the release, and the key is %q", timers.pending, s.masters.value(0))
	}
}

// timerCounter is a clock that counts pending timers.
type timerCounter struct {
	clock.Clock
	pending int
}

func (c *timerCounter) AfterFunc(d time.Duration, f func()) (stop func() bool) {
	c.pending++
	cancel := c.Clock.AfterFunc(d, func() { c.pending--; f() })
	return func() bool {
		stopped := cancel()
		if stopped {
			c.pending--
		}
		return stopped
	}
}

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
		h := s.mustAcquire(s.newClientWithClock(s.masters.clock))
		const ticks = 6
		for tick := range ticks {
			time.Sleep(ttl / 3) // wakes together with the watchdog
			if left := h.Remaining(); left < ttl/2 || s.masters.value(0) == "" {
				t.Errorf("at tick %d, %v remain, and the key is %q", tick, left, s.masters.value(0))
			}
		}
		synctest.Wait()
		s.assertReleases(h)
		time.Sleep(ttl)
		if n := extensions.Load(); n != ticks || s.masters.value(0) != "" {
			t.Errorf("%d extensions in %d ticks, and after the release the key is %q", n, ticks, s.masters.value(0))
		}
	})
}
