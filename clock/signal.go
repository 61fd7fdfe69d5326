package clock

import (
	"context"
	"sync"
	"time"
)

// A Signal lets one goroutine wait for a notification from another, with a timeout measured on a
// [Clock]. Use [NewSignal] to create one.
type Signal struct {
	clock Clock

	// set holds an element while the signal is set, and timer implements the timeout. They are used
	// only with the machine's clock. Other clocks need to see every wait, so their signals use the
	// remaining fields instead.
	set chan struct{}

	timer *time.Timer

	// isSet is true from a call to Set until Wait next returns. With the machine's clock it stays
	// false, because the set channel holds that state.
	isSet bool

	// waker is the clock if it implements [Waker], or nil.
	waker Waker

	// mu guards isSet and wake. It is not needed with a waker, since such a clock runs only one
	// goroutine at a time.
	mu sync.Mutex

	// wake interrupts the current wait. It is nil if no goroutine is waiting or if waker is set.
	wake context.CancelFunc
}

// A Waker is a clock that can interrupt an individual wait, which saves a [Signal] from creating a
// context for each one. Only a clock that runs one goroutine at a time, such as a simulation's, may
// implement Waker.
type Waker interface {
	// SleepFor is like Sleep but also returns when Wake is called for s.
	SleepFor(s *Signal, ctx context.Context, d time.Duration)

	// Wake interrupts the SleepFor call waiting on s, if any.
	Wake(s *Signal)
}

// NewSignal returns an unset signal whose timeouts are measured on c.
func NewSignal(c Clock) *Signal {
	if system, ok := c.(*system); ok {
		s, _ := system.signals.Get().(*Signal)
		if s == nil {
			// The timer starts out stopped, so its duration is arbitrary. Wait resets it.
			s = &Signal{clock: c, set: make(chan struct{}, 1), timer: time.NewTimer(time.Hour)}
			s.timer.Stop()
		}
		return s
	}
	waker, _ := c.(Waker)
	return &Signal{clock: c, waker: waker}
}

// Set wakes the waiting goroutine. If there is none, the next Wait returns immediately. Set never
// blocks.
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

// Wait blocks until the signal is set, then clears it and returns true. It returns false if d
// elapses or ctx is done first.
func (s *Signal) Wait(ctx context.Context, d time.Duration) bool {
	if s.waker != nil {
		if !s.isSet && d > 0 {
			s.waker.SleepFor(s, ctx, d)
		}
		wasSet := s.isSet
		s.isSet = false
		return wasSet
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
	var expired <-chan time.Time
	if d != Forever {
		s.timer.Reset(d)
		defer s.timer.Stop()
		expired = s.timer.C
	}
	select {
	case <-s.set:
		return true
	case <-expired:
	case <-ctx.Done():
	}
	return false
}

// sleep implements Wait for a clock that is neither the machine's clock nor a [Waker].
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
	wasSet := s.isSet
	s.isSet = false
	return wasSet
}

// Free makes the signal available for reuse by [NewSignal]. It must not be set or waited on
// afterward.
func (s *Signal) Free() {
	if s.set == nil {
		return
	}
	select {
	case <-s.set:
	default:
	}
	// Only a signal on the machine's clock has a channel, so the assertion cannot fail.
	s.clock.(*system).signals.Put(s)
}
