package clock_test

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/clock"
)

// awaitSleepers waits until at least n goroutines are sleeping on v.
func awaitSleepers(v *clock.Virtual, n int) {
	for v.Waiters() < n {
		runtime.Gosched()
	}
}

func TestVirtualStandsStillUntilItIsMoved(t *testing.T) {
	v := clock.NewVirtual(noon)
	assert.Equal(t, clock.Reading{Wall: noon}, v.Now())

	v.Advance(time.Minute)
	v.Advance(-time.Hour) // has no effect
	v.StepWall(-time.Second)

	assert.Equal(t, clock.Reading{Wall: noon.Add(59 * time.Second), Boot: time.Minute}, v.Now())
}

// Functions run in the order of their due times, and ties run in the order of creation. There are only
// nine possible due times, so ties are common.
func TestAdvanceRunsFunctionsInOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		type timer struct {
			order int
			due   time.Duration
		}
		v := clock.NewVirtual(noon)
		var want, got []timer
		for order, ms := range rapid.SliceOf(rapid.IntRange(1, 9)).Draw(t, "timers in ms") {
			this := timer{order: order, due: time.Duration(ms) * time.Millisecond}
			want = append(want, this)
			v.AfterFunc(this.due, func() {
				require.Equal(t, this.due, v.Now().Boot, "time at which the function runs")
				got = append(got, this)
			})
		}
		slices.SortStableFunc(want, func(a, b timer) int { return cmp.Compare(a.due, b.due) })

		for v.Now().Boot < 9*time.Millisecond {
			ms := rapid.IntRange(1, 5).Draw(t, "advance in ms")
			v.Advance(time.Duration(ms) * time.Millisecond)
		}

		require.Equal(t, want, got)
	})
}

func TestAdvanceRunsFunctionsThatAreAddedMeanwhile(t *testing.T) {
	v := clock.NewVirtual(noon)
	var ranAt []time.Duration
	var again func()
	again = func() {
		ranAt = append(ranAt, v.Now().Boot)
		v.AfterFunc(time.Second, again)
	}
	v.AfterFunc(time.Second, again)

	v.Advance(3500 * time.Millisecond)

	assert.Equal(t, []time.Duration{time.Second, 2 * time.Second, 3 * time.Second}, ranAt)
	assert.Equal(t, 3500*time.Millisecond, v.Now().Boot)
}

func TestStepWallRunsFunctionsThatBecomeDue(t *testing.T) {
	v := clock.NewVirtual(noon)
	var ran []string
	v.AfterFunc(20*time.Second, func() { ran = append(ran, "due at 12:00:20") })
	v.Advance(5 * time.Second) // to 12:00:05
	v.AfterFunc(10*time.Second, func() { ran = append(ran, "due at 12:00:15") })
	v.StepWall(-time.Hour) // to 11:00:05
	v.AfterFunc(10*time.Second, func() { ran = append(ran, "due at 11:00:15") })

	v.StepWall(10*time.Second - time.Nanosecond)
	assert.Empty(t, ran)

	v.StepWall(time.Nanosecond) // to 11:00:15
	assert.Equal(t, []string{"due at 11:00:15"}, ran)

	v.StepWall(time.Hour + 5*time.Second) // to 12:00:20
	assert.Equal(t, []string{"due at 11:00:15", "due at 12:00:15", "due at 12:00:20"}, ran)
	assert.Equal(t, 5*time.Second, v.Now().Boot, "steps must not move Boot")
}

func TestAdvanceWakesSleepers(t *testing.T) {
	v := clock.NewVirtual(noon)
	woken := make(chan time.Duration)
	for _, d := range []time.Duration{3 * time.Second, time.Second, 2 * time.Second} {
		go func() {
			assert.NoError(t, v.Sleep(context.Background(), d))
			woken <- d
		}()
	}
	awaitSleepers(v, 3)

	for seconds := 1; seconds <= 3; seconds++ {
		v.Advance(time.Second)

		assert.Equal(t, 3-seconds, v.Waiters(), "sleepers after %d s", seconds)
		assert.Equal(t, time.Duration(seconds)*time.Second, <-woken)
	}
}

func TestWaitersExcludesCanceledSleepers(t *testing.T) {
	v := clock.NewVirtual(noon)
	for _, d := range []time.Duration{time.Second, clock.Forever} {
		ctx, cancel := context.WithCancel(context.Background())
		slept := make(chan error)
		go func() { slept <- v.Sleep(ctx, d) }()
		awaitSleepers(v, 1)

		cancel()

		assert.Same(t, context.Canceled, <-slept, "Sleep(%v)", d)
		assert.Zero(t, v.Waiters(), "after Sleep(%v)", d)
	}
}

func TestWaitersExcludesPendingFunctions(t *testing.T) {
	v := clock.NewVirtual(noon)

	v.AfterFunc(time.Second, func() {})

	assert.Zero(t, v.Waiters())
}

func TestVirtualIsSafeForConcurrentUse(t *testing.T) {
	v := clock.NewVirtual(noon)
	ctx, cancel := context.WithCancel(t.Context())
	var mover sync.WaitGroup
	mover.Go(func() {
		for ctx.Err() == nil {
			v.Advance(time.Microsecond)
			v.StepWall(time.Microsecond)
			runtime.Gosched()
		}
	})

	checkConcurrentTimers(t, v)

	cancel()
	mover.Wait()
}

// A function ends its goroutine if it calls t.Fatal, for example. Advance then stops at that
// function's due time, and the clock must remain usable.
func TestAdvanceSurvivesAFunctionThatEndsItsGoroutine(t *testing.T) {
	v := clock.NewVirtual(noon)
	v.AfterFunc(time.Second, runtime.Goexit)

	ended := make(chan struct{})
	go func() {
		defer close(ended)
		v.Advance(time.Minute)
	}()
	<-ended

	assert.Equal(t, time.Second, v.Now().Boot) // hangs if Advance has left the clock locked
}

func ExampleVirtual() {
	v := clock.NewVirtual(time.Date(2016, 2, 8, 0, 0, 0, 0, time.UTC))
	v.AfterFunc(10*time.Second, func() { fmt.Println("the lease is over") })
	v.Advance(9 * time.Second)
	fmt.Println("one second to go")
	v.StepWall(time.Minute)
	fmt.Println("boot:", v.Now().Boot)
	// Output:
	// one second to go
	// the lease is over
	// boot: 9s
}
