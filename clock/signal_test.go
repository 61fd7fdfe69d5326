package clock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
)

// A Signal has separate code for the clock of the machine and for other clocks.
func TestSignalWaitEndsWithTheFirstOfSetTimeoutAndContext(t *testing.T) {
	const second, never = time.Second, time.Hour
	clocks := map[string]func() clock.Clock{
		"Runtime": clock.Runtime,
		"Skewed":  func() clock.Clock { return clock.NewSkewed(clock.Runtime()) },
	}
	tests := map[string]struct {
		setAfter, limit, cancelAfter time.Duration
		wantSet                      bool
		wantWait                     time.Duration
	}{
		"already set": {
			setAfter: 0, limit: second, cancelAfter: never,
			wantSet: true, wantWait: 0,
		},
		"already set, zero limit": {
			setAfter: 0, limit: 0, cancelAfter: never,
			wantSet: true, wantWait: 0,
		},
		"set meanwhile": {
			setAfter: second, limit: 2 * second, cancelAfter: never,
			wantSet: true, wantWait: second,
		},
		"set during an endless wait": {
			setAfter: second, limit: clock.Forever, cancelAfter: never,
			wantSet: true, wantWait: second,
		},
		"zero limit": {
			setAfter: never, limit: 0, cancelAfter: never,
			wantSet: false, wantWait: 0,
		},
		"negative limit": {
			setAfter: never, limit: -second, cancelAfter: never,
			wantSet: false, wantWait: 0,
		},
		"canceled first": {
			setAfter: never, limit: 2 * second, cancelAfter: second,
			wantSet: false, wantWait: second,
		},
		"timeout": {
			setAfter: never, limit: second, cancelAfter: never,
			wantSet: false, wantWait: second,
		},
		"canceled during an endless wait": {
			setAfter: never, limit: clock.Forever, cancelAfter: second,
			wantSet: false, wantWait: second,
		},
	}
	for clockName, newClock := range clocks {
		for name, test := range tests {
			t.Run(clockName+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					signal, began := clock.NewSignal(newClock()), time.Now()
					ctx, cancel := context.WithTimeout(t.Context(), test.cancelAfter)
					defer cancel()
					setter := time.AfterFunc(test.setAfter, signal.Set)
					defer setter.Stop()
					synctest.Wait() // if setAfter is 0, the signal is now set

					set := signal.Wait(ctx, test.limit)

					assert.Equal(t, test.wantSet, set)
					assert.Equal(t, test.wantWait, time.Since(began))
					assert.False(t, signal.Wait(ctx, 0), "the first Wait must leave the signal unset")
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

		assert.True(t, signal.Wait(t.Context(), 0), "first Wait")
		assert.False(t, signal.Wait(t.Context(), 0), "second Wait")
	})
}

func TestSignalWaitMeasuresEachLimitOnItsClock(t *testing.T) {
	forEachMovableClock(t, func(t *testing.T, c clock.Clock, advance func(time.Duration)) {
		signal := clock.NewSignal(c)
		for _, d := range shortAndLong {
			set := make(chan bool, 1)
			go func() { set <- signal.Wait(t.Context(), d) }()

			advance(d - time.Nanosecond)
			require.Empty(t, set, "Wait(%v) returned early", d)

			advance(time.Nanosecond)
			require.NotEmpty(t, set, "Wait(%v) did not return at its limit", d)
			require.False(t, <-set, "result of Wait(%v)", d)
		}
	})
}

func TestNewSignalIsNotSetEvenIfAFreedOneWas(t *testing.T) {
	forEachClock(t, func(t *testing.T, c clock.Clock) {
		freed := clock.NewSignal(c)
		freed.Set()
		freed.Free()

		signal := clock.NewSignal(c) // may reuse the freed one

		assert.False(t, signal.Wait(t.Context(), 0))
	})
}

// A countingWaker is a clock.Waker, a clock that a Signal can sleep on and wake directly. It records
// its calls, and runs duringSleep instead of sleeping.
type countingWaker struct {
	clock.Clock
	duringSleep   func()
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
	w.duringSleep()
}

func TestSignalDoesNotSleepOnAWakerWithAZeroLimit(t *testing.T) {
	waker := &countingWaker{duringSleep: func() {}}
	signal := clock.NewSignal(waker)

	set := signal.Wait(t.Context(), 0)

	assert.False(t, set)
	assert.Zero(t, waker.sleeps)
	assert.Zero(t, waker.wakes)
}

func TestSignalSleepsOnAWakerOnlyIfItIsNotSet(t *testing.T) {
	waker := &countingWaker{duringSleep: func() {}}
	signal := clock.NewSignal(waker)
	signal.Set()

	assert.True(t, signal.Wait(t.Context(), time.Second))
	assert.Zero(t, waker.sleeps)
	assert.Equal(t, 1, waker.wakes, "Set calls Wake even if no goroutine is sleeping")

	assert.False(t, signal.Wait(t.Context(), time.Second), "the first Wait must unset the signal")
	assert.Equal(t, 1, waker.sleeps)
	assert.Equal(t, 1, waker.wakes)
}

func TestSetEndsASleepOnAWaker(t *testing.T) {
	waker := &countingWaker{duringSleep: func() {}}
	signal := clock.NewSignal(waker)
	// The signal must still work after an earlier Set and a timeout.
	signal.Set()
	require.True(t, signal.Wait(t.Context(), time.Second))
	require.False(t, signal.Wait(t.Context(), time.Second))
	*waker = countingWaker{duringSleep: signal.Set} // resets the counts

	set := signal.Wait(t.Context(), time.Second)

	assert.True(t, set)
	assert.Equal(t, 1, waker.sleeps)
	assert.Equal(t, 1, waker.wakes)
	assert.Same(t, signal, waker.sleeper)
	assert.Same(t, signal, waker.woken)
	assert.Same(t, t.Context(), waker.ctx)
	assert.Equal(t, time.Second, waker.limit)
}
