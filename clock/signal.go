package clock

import (
	"context"
	"sync"
	"time"
)

// A Signal lets one goroutine wait until another goroutine sets the signal, or until a time has
// passed on a clock. Create it with [NewSignal].
type Signal struct {
	// clock measures the limit of a wait.
	clock Clock

	// set has an element while the signal is set, and timer limits the wait. Only a signal on the
	// clock of this machine has these two. Other clocks must know of every wait, so their signals
	// use the fields below.
	set chan struct{}

	timer *time.Timer

	// isSet is true from a call of Set until a call of Wait returns.
	isSet bool

	// waker is the clock if it is a [Waker], and otherwise nil.
	waker Waker

	// mu guards isSet and wake. A signal with a waker does not need it, because such a clock runs
	// one goroutine at a time.
	mu sync.Mutex

	// wake ends the current wait. It is nil if no goroutine waits, or if there is a waker.
	wake context.CancelFunc
}

// A Waker is a clock that can end a single wait, so that a [Signal] does not need a context for
// each wait. Only clocks that run one goroutine at a time can be a Waker, such as the clock of a
// simulation.
type Waker interface {
	// SleepFor works like Sleep, but also returns when Wake is called for s.
	SleepFor(s *Signal, ctx context.Context, d time.Duration)

	// Wake ends the call of SleepFor that waits for s, if there is one.
	Wake(s *Signal)
}

// NewSignal returns a signal that is not set.
func NewSignal(c Clock) *Signal {
	if system, ok := c.(*system); ok {
		s, _ := system.signals.Get().(*Signal)
		if s == nil {
			s = &Signal{clock: c, set: make(chan struct{}, 1), timer: time.NewTimer(time.Hour)}
			s.timer.Stop()
		}
		return s
	}
	waker, _ := c.(Waker)
	return &Signal{clock: c, waker: waker}
}

// Set ends the current wait. If no goroutine waits, it ends the next wait. It never blocks.
func (s *Signal) Set() {
	if s.set != nil {
		select {
		case s.set <- struct{}{}:
		default:
		}
		return
	}
	if s.waker != nil {
		s.isSet = true
		s.waker.Wake(s)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isSet = true
	if s.wake != nil {
		s.wake()
	}
}

// Wait returns true as soon as the signal is set, and clears the signal. It returns false after d,
// or when ctx ends.
func (s *Signal) Wait(ctx context.Context, d time.Duration) bool {
	if s.waker != nil {
		if !s.isSet && d > 0 {
			s.waker.SleepFor(s, ctx, d)
		}
		on := s.isSet
		s.isSet = false
		return on
	}
	if s.set == nil {
		return s.sleep(ctx, d)
	}
	select {
	case <-s.set:
		return true
	default:
	}
	if d <= 0 {
		return false
	}
	var over <-chan time.Time
	if d != Forever {
		s.timer.Reset(d)
		defer s.timer.Stop()
		over = s.timer.C
	}
	select {
	case <-s.set:
		return true
	case <-over:
	case <-ctx.Done():
	}
	return false
}

// sleep implements Wait for a clock that is neither the clock of this machine nor a [Waker].
func (s *Signal) sleep(ctx context.Context, d time.Duration) bool {
	ctx, wake := context.WithCancel(ctx)
	defer wake()
	s.mu.Lock()
	if !s.isSet {
		s.wake = wake
		s.mu.Unlock()
		s.clock.Sleep(ctx, d)
		s.mu.Lock()
		s.wake = nil
	}
	defer s.mu.Unlock()
	on := s.isSet
	s.isSet = false
	return on
}

// Free lets NewSignal use the signal again. After Free, no goroutine may set the signal or wait for
// it.
func (s *Signal) Free() {
	if s.set == nil {
		return
	}
	select {
	case <-s.set:
	default:
	}
	s.clock.(*system).signals.Put(s)
}
