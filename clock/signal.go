package clock

import (
	"context"
	"sync"
	"time"
)

// A Signal lets one goroutine wait until another one sets the signal. A clock limits the wait. Create it with NewSignal.
type Signal struct {
	clock Clock

	// For the clock of this machine:
	set   chan struct{}
	timer *time.Timer

	// For other clocks. These must know of every wait, so Wait calls them.
	isSet bool
	waker Waker              // nil if the clock is not a Waker
	mu    sync.Mutex         // not used with a waker
	wake  context.CancelFunc // ends the wait; nil if there is none or if there is a waker
}

// A Waker is a clock that can end a single wait, so that a [Signal] does not need a context for each wait. Only clocks that run one
// goroutine at a time can be a Waker, such as the clock of a simulation.
type Waker interface {
	// SleepFor works like Sleep, but also returns when Wake is called for s.
	SleepFor(s *Signal, ctx context.Context, d time.Duration)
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

// Wait returns true as soon as the signal is set, and clears the signal. It returns false after d, or when ctx ends.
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

// Free lets NewSignal use the signal again. After Free, no goroutine may set the signal or wait for it.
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
