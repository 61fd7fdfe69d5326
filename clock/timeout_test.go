package clock_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

func TestWithTimeoutExpiresByItsClock(t *testing.T) {
	v := clock.NewVirtual(noon)
	ctx, cancel := clock.WithTimeout(context.Background(), v, 10*time.Second)
	defer cancel()
	v.Advance(10*time.Second - 1)
	if ctx.Err() != nil || context.Cause(ctx) != nil {
		t.Fatalf("ended early: %v, %v", ctx.Err(), context.Cause(ctx))
	}
	v.Advance(1)
	select {
	case <-ctx.Done():
	default:
		t.Fatal("not done when Advance returns")
	}
	cancel()
	late, cancelLate := context.WithCancel(ctx)
	defer cancelLate()
	if ctx.Err() != context.DeadlineExceeded || late.Err() != context.DeadlineExceeded {
		t.Errorf("after cancel, err = %v, and %v for a context that is derived now", ctx.Err(), late.Err())
	}
}

func TestWithTimeoutReportsTheDeadlineOfItsParent(t *testing.T) {
	v := clock.NewVirtual(noon)
	outer, cancelOuter := clock.WithTimeout(context.Background(), v, time.Second)
	defer cancelOuter()
	inner, cancelInner := clock.WithTimeout(outer, v, time.Minute)
	defer cancelInner()
	v.Advance(time.Second)
	if err := inner.Err(); err != context.DeadlineExceeded {
		t.Errorf("err = %v", err)
	}
}

func TestWithTimeoutIsCanceledSynchronously(t *testing.T) {
	lost := errors.New("lost")
	for name, tt := range map[string]struct {
		end   func(v *clock.Virtual, parent context.CancelCauseFunc, own context.CancelFunc)
		err   error
		cause error
	}{
		"its clock":  {func(v *clock.Virtual, _ context.CancelCauseFunc, _ context.CancelFunc) { v.Advance(time.Hour) }, context.DeadlineExceeded, context.DeadlineExceeded},
		"its parent": {func(_ *clock.Virtual, parent context.CancelCauseFunc, _ context.CancelFunc) { parent(lost) }, context.Canceled, lost},
		"its cancel": {func(_ *clock.Virtual, _ context.CancelCauseFunc, own context.CancelFunc) { own() }, context.Canceled, context.Canceled},
	} {
		t.Run(name, func(t *testing.T) {
			v := clock.NewVirtual(noon)
			parent, endParent := context.WithCancelCause(context.Background())
			ctx, cancel := clock.WithTimeout(parent, v, time.Minute)
			derived, cancelDerived := context.WithCancel(ctx)
			tt.end(v, endParent, cancel)
			if ctx.Err() != tt.err || context.Cause(ctx) != tt.cause {
				t.Errorf("err = %v, cause = %v", ctx.Err(), context.Cause(ctx))
			}
			if derived.Err() == nil || context.Cause(derived) != tt.cause {
				t.Errorf("derived: err = %v, cause = %v", derived.Err(), context.Cause(derived))
			}
			v.Advance(time.Hour)
			if ctx.Err() != tt.err {
				t.Errorf("later, err = %v", ctx.Err())
			}
			cancelDerived()
			cancel()
			endParent(nil)
		})
	}
}

func TestWithTimeoutExpiresAtOnceWithoutADuration(t *testing.T) {
	for _, d := range []time.Duration{0, -time.Second} {
		ctx, cancel := clock.WithTimeout(context.Background(), clock.NewVirtual(noon), d)
		if err := ctx.Err(); err != context.DeadlineExceeded {
			t.Errorf("WithTimeout(%v): err = %v", d, err)
		}
		cancel()
	}
}

// synctest fails the test if a goroutine is left.
func TestWithTimeoutStartsNoGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		parent, end := context.WithCancel(context.Background())
		_ = end
		for range 10 {
			ctx, cancel := clock.WithTimeout(parent, clock.NewVirtual(noon), time.Minute)
			_, cancelDerived := context.WithCancel(ctx)
			_, _ = cancel, cancelDerived
		}
	})
}

// A countingClock counts the pending timers, and all that were created.
type countingClock struct {
	clock.Clock
	pending, created atomic.Int64
}

func (c *countingClock) AfterFunc(d time.Duration, f func()) func() bool {
	c.pending.Add(1)
	c.created.Add(1)
	stop := c.Clock.AfterFunc(d, f)
	return func() bool {
		prevented := stop()
		if prevented {
			c.pending.Add(-1)
		}
		return prevented
	}
}

func TestWithTimeoutCancelStopsItsTimer(t *testing.T) {
	c := &countingClock{Clock: clock.NewVirtual(noon)}
	_, cancel := clock.WithTimeout(context.Background(), c, time.Minute)
	if got := c.pending.Load(); got != 1 {
		t.Fatalf("%d timers", got)
	}
	cancel()
	cancel()
	if got := c.pending.Load(); got != 0 {
		t.Errorf("%d timers after cancel", got)
	}

	ended, end := context.WithCancel(context.Background())
	end()
	_, cancel = clock.WithTimeout(ended, c, time.Minute)
	defer cancel()
	if got := c.pending.Load(); got != 0 {
		t.Errorf("%d timers for a parent that had ended", got)
	}
}

func TestWithTimeoutReturnsADeadlineInPackageTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		slow := clock.NewSkewed(clock.Runtime())
		slow.Step(-time.Hour)
		must(t, slow.SetRate(0.5))
		early, cancelEarly := context.WithDeadline(t.Context(), now.Add(time.Second))
		defer cancelEarly()
		late, cancelLate := context.WithDeadline(t.Context(), now.Add(time.Hour))
		defer cancelLate()
		for name, tt := range map[string]struct {
			parent context.Context
			clock  clock.Clock
			want   time.Time
		}{
			"the real time":                         {t.Context(), clock.Runtime(), now.Add(time.Minute)},
			"a clock at half speed, an hour behind": {t.Context(), slow, now.Add(2 * time.Minute)},
			"a virtual clock":                       {t.Context(), clock.NewVirtual(noon), time.Time{}},
			"a virtual clock behind a skewed one":   {t.Context(), clock.NewSkewed(clock.NewVirtual(noon)), time.Time{}},
			"an earlier parent":                     {early, slow, now.Add(time.Second)},
			"a later parent":                        {late, clock.Runtime(), now.Add(time.Minute)},
			"a later parent of a slow clock":        {late, slow, now.Add(2 * time.Minute)},
			"a later parent of a virtual clock":     {late, clock.NewVirtual(noon), now.Add(time.Hour)},
			"a virtual clock behind two others":     {t.Context(), clock.NewSkewed(clock.NewSkewed(clock.NewVirtual(noon))), time.Time{}},
			"a slow clock behind a skewed one":      {t.Context(), clock.NewSkewed(slow), now.Add(2 * time.Minute)},
			"a parent of a virtual clock":           {early, clock.NewVirtual(noon), now.Add(time.Second)},
		} {
			ctx, cancel := clock.WithTimeout(tt.parent, tt.clock, time.Minute)
			got, ok := ctx.Deadline()
			if ok == tt.want.IsZero() || !got.Equal(tt.want) {
				t.Errorf("%s: deadline = %v, %v, want %v", name, got, ok, tt.want)
			}
			cancel()
		}
	})
}

func TestWithTimeoutKeepsTheValuesOfItsParent(t *testing.T) {
	type key struct{}
	parent := context.WithValue(t.Context(), key{}, "value")
	ctx, cancel := clock.WithTimeout(parent, clock.NewVirtual(noon), time.Minute)
	defer cancel()
	if got := ctx.Value(key{}); got != "value" {
		t.Errorf("Value = %v, want the parent's value", got)
	}
}
