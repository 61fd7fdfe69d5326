package clock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// A Signal has separate code for the clock of the machine and for other clocks.
func TestSignalWaitEndsWithTheFirstOfSetTimeoutAndContext(t *testing.T) {
	const second, never = time.Second, time.Hour
	for clockName, newClock := range map[string]func() clock.Clock{
		"Runtime": clock.Runtime,
		"Skewed":  func() clock.Clock { return clock.NewSkewed(clock.Runtime()) },
	} {
		for about, c := range map[string]struct {
			setAfter, limit, cancelAfter time.Duration
			wantSet                      bool
			wantWait                     time.Duration
		}{
			"set before":             {0, second, never, true, 0},
			"set before, no time":    {0, 0, never, true, 0},
			"set meanwhile":          {second, 2 * second, never, true, second},
			"set meanwhile, forever": {second, clock.Forever, never, true, second},
			"no time":                {never, 0, never, false, 0},
			"negative time":          {never, -second, never, false, 0},
			"context before timeout": {never, 2 * second, second, false, second},
			"timeout":                {never, second, never, false, second},
			"context":                {never, clock.Forever, second, false, second},
		} {
			t.Run(clockName+"/"+about, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					signal, began := clock.NewSignal(newClock()), time.Now()
					ctx, cancel := context.WithTimeout(t.Context(), c.cancelAfter)
					defer cancel()
					defer time.AfterFunc(c.setAfter, signal.Set).Stop()
					synctest.Wait()
					if set := signal.Wait(ctx, c.limit); set != c.wantSet || time.Since(began) != c.wantWait {
						t.Errorf("Wait returns %t after %v, want %t after %v", set, time.Since(began), c.wantSet, c.wantWait)
					}
					if signal.Wait(ctx, 0) {
						t.Error("the signal is still set after Wait")
					}
				})
			})
		}
	}
}

func TestSetNeverBlocksAndEndsOnlyOneWait(t *testing.T) {
	forEachMovableClock(t, func(t *testing.T, c clock.Clock, _ func(time.Duration)) {
		signal := clock.NewSignal(c)
		for range 3 {
			signal.Set()
		}
		first, second := signal.Wait(t.Context(), 0), signal.Wait(t.Context(), 0)
		if !first || second {
			t.Errorf("Wait returns %t and %t, want true and false", first, second)
		}
	})
}

func TestSignalWaitMeasuresEachLimitOnItsClock(t *testing.T) {
	forEachMovableClock(t, func(t *testing.T, c clock.Clock, advance func(time.Duration)) {
		signal := clock.NewSignal(c)
		for _, d := range shortAndLong {
			set := make(chan bool, 1)
			go func() { set <- signal.Wait(t.Context(), d) }()
			advance(d - 1)
			if len(set) != 0 {
				t.Fatalf("Wait(%v) returned early", d)
			}
			advance(1)
			if len(set) == 0 || <-set {
				t.Fatalf("Wait(%v) did not return false at its limit", d)
			}
		}
	})
}

func TestNewSignalIsNotSetEvenIfAFreedOneWas(t *testing.T) {
	forEachClock(t, func(t *testing.T, c clock.Clock) {
		freed := clock.NewSignal(c)
		freed.Set()
		freed.Free()
		if clock.NewSignal(c).Wait(t.Context(), 0) {
			t.Error("a new signal is set")
		}
	})
}

// A countingWaker runs a function in place of each sleep, as a simulation runs other goroutines.
type countingWaker struct {
	clock.Clock
	meanwhile     func()
	sleeps, wakes int

	// The arguments of the latest calls.
	sleeper, woken *clock.Signal
	ctx            context.Context
	limit          time.Duration
}

func (w *countingWaker) Wake(s *clock.Signal) {
	w.wakes++
	w.woken = s
}

func (w *countingWaker) SleepFor(s *clock.Signal, ctx context.Context, d time.Duration) {
	w.sleeper, w.ctx, w.limit = s, ctx, d
	w.sleeps++
	w.meanwhile()
}

func TestSignalSleepsOnAWakerOnlyIfItMustWait(t *testing.T) {
	waker := &countingWaker{meanwhile: func() {}}
	signal := clock.NewSignal(waker)
	wait := func(d time.Duration, wantSet bool, wantSleeps, wantWakes int) {
		t.Helper()
		waker.sleeps = 0
		if set := signal.Wait(t.Context(), d); set != wantSet || waker.sleeps != wantSleeps || waker.wakes != wantWakes {
			t.Errorf("Wait(%v) returns %t after %d sleeps and %d wakes", d, set, waker.sleeps, waker.wakes)
		}
	}
	wait(0, false, 0, 0)
	signal.Set()
	wait(time.Second, true, 0, 1)
	wait(time.Second, false, 1, 1)
	waker.meanwhile = signal.Set
	wait(time.Second, true, 1, 2)
	if waker.sleeper != signal || waker.woken != signal {
		t.Error("the waker got another signal")
	}
	if waker.ctx != t.Context() || waker.limit != time.Second {
		t.Errorf("SleepFor got %v and %v, want the arguments of Wait", waker.ctx, waker.limit)
	}
}
