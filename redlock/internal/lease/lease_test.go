package lease_test

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"testing"
	"time"
	"weak"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/internal/lease"
)

const (
	ttl      = 10 * time.Second
	validity = 9898 * time.Millisecond // the TTL minus 1 % of drift and 2 ms
)

// A holder has a lease that began when the holder was created.
type holder struct {
	*lease.Lease
	t      *testing.T
	clock  *clock.Virtual
	losses []error // the reasons that Terms.Lost has received
}

func newHolder(t *testing.T) *holder {
	h := &holder{t: t, clock: clock.NewVirtual(time.Date(2020, 1, 1, 12, 0, 0, 0, time.UTC))}
	lost := func(_ string, reason error) { h.losses = append(h.losses, reason) }
	h.Lease = &lease.Lease{Name: "job", Terms: &lease.Terms{Clock: h.clock, DriftFactor: 0.01, Lost: lost}}
	h.Begin(h.clock.Now(), ttl)
	return h
}

// attach returns a context that ends with the lease.
func (h *holder) attach() *lease.Context {
	ctx := lease.NewContext(h.t.Context(), h.Err)
	h.Attach(ctx)
	return ctx
}

func (h *holder) requireLeft(want time.Duration) {
	h.t.Helper()
	if got := h.Left(); got != want {
		h.t.Fatalf("%v of the lease are left, want %v", got, want)
	}
}

func (h *holder) requireLosses(want ...error) {
	h.t.Helper()
	if !slices.Equal(h.losses, want) {
		h.t.Fatalf("Lost has received %v, want %v", h.losses, want)
	}
}

// cause returns why a context was canceled. It does not make the context read the clock.
func cause(ctx *lease.Context) error { return context.Cause(ctx.Context) }

func TestValiditySubtractsTheDrift(t *testing.T) {
	for _, c := range []struct {
		factor    float64
		ttl, want time.Duration
	}{
		{0, time.Second, 998 * time.Millisecond},
		{0.01, ttl, validity},
		{0.25, time.Second, 748 * time.Millisecond},
		{0, time.Millisecond, -time.Millisecond},
	} {
		terms := lease.Terms{DriftFactor: c.factor}
		if got := terms.Validity(c.ttl); got != c.want {
			t.Errorf("a TTL of %v with a drift of %v is valid for %v, want %v", c.ttl, c.factor, got, c.want)
		}
	}
}

func TestLeaseCountsFromItsStart(t *testing.T) {
	h := newHolder(t)
	end := h.clock.Now().Add(validity)
	h.clock.Advance(time.Second)
	h.requireLeft(validity - time.Second)
	if got := h.KeyLife(); got != ttl-time.Second {
		t.Errorf("the key lives for %v, want %v", got, ttl-time.Second)
	}
	if h.EndsAt() != end || !h.Until().Equal(end.Wall) {
		t.Errorf("EndsAt is %v and Until is %v, want %v", h.EndsAt(), h.Until(), end)
	}
}

func TestErrReportsTheEndAtItsExactTime(t *testing.T) {
	h := newHolder(t)
	h.clock.Advance(validity - 1)
	testenv.NoError(t, h.Err())
	h.clock.Advance(1)
	testenv.ErrorIs(t, h.Err(), lease.ErrExpired)
	h.requireLosses() // the caller of Err may hold a mutex that Lost needs
}

func TestLeftFollowsTheClockThatHasAdvancedFurther(t *testing.T) {
	for step, want := range map[time.Duration]time.Duration{
		-time.Hour:  validity - time.Second,
		time.Second: validity - 2*time.Second,
		time.Hour:   0,
	} {
		h := newHolder(t)
		h.clock.Advance(time.Second)
		h.clock.StepWall(step)
		h.requireLeft(want)
	}
}

func TestLeaseStaysEndedIfTheWallClockStepsBack(t *testing.T) {
	h := newHolder(t)
	h.clock.StepWall(time.Hour)
	testenv.ErrorIs(t, h.Err(), lease.ErrExpired)
	h.clock.StepWall(-time.Hour)
	testenv.ErrorIs(t, h.Err(), lease.ErrExpired)
	h.requireLeft(0)
}

func TestProlongCountsFromTheRequestAndNeverShortens(t *testing.T) {
	const second, shortValidity = time.Second, 988 * time.Millisecond // of a TTL of one second
	for name, c := range map[string]struct {
		sent, answered, ttl time.Duration
		accepted            bool
		left                time.Duration
	}{
		"in time":                        {2 * second, 3 * second, ttl, true, validity - second},
		"just before the old lease ends": {2 * second, validity - 1, ttl, true, 2*second + 1},
		"when the old lease ends":        {2 * second, validity, ttl, false, 0},
		"a short TTL that ends earlier":  {2 * second, 2 * second, second, true, validity - 2*second},
		"a short TTL that ends later":    {9 * second, 9 * second, second, true, shortValidity},
		"just before the new lease ends": {0, shortValidity - 1, second, true, validity - shortValidity + 1},
		"when the new lease ends":        {0, shortValidity, second, false, validity - shortValidity},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHolder(t)
			sent := h.clock.Now().Add(c.sent)
			h.clock.Advance(c.answered)
			if got := h.Prolong(sent, c.ttl); got != c.accepted {
				t.Errorf("Prolong returns %t", got)
			}
			h.requireLeft(c.left)
		})
	}
}

func TestProlongKeepsTheLaterEndIfExtensionsOvertakeEachOther(t *testing.T) {
	h := newHolder(t)
	first, second := h.clock.Now().Add(time.Second), h.clock.Now().Add(2*time.Second)
	h.clock.Advance(2 * time.Second)
	if !h.Prolong(second, ttl) || !h.Prolong(first, ttl) {
		t.Error("Prolong has refused an extension")
	}
	h.requireLeft(validity)
}

func TestProlongDoesNotReviveAnEndedLease(t *testing.T) {
	for _, reason := range []error{lease.ErrExpired, lease.ErrLost, lease.ErrReleased} {
		h := newHolder(t)
		h.End(reason)
		if h.Prolong(h.clock.Now(), 2*ttl) {
			t.Errorf("Prolong succeeds after %q", reason)
		}
		h.requireLeft(0)
		testenv.ErrorIs(t, h.Err(), reason)
	}
}

func TestProlongCountsAShorteningOnlyIfOneClockShowsAnEarlierEnd(t *testing.T) {
	for step, want := range map[time.Duration]int64{0: 0, time.Second: 0, -time.Second: 0, -time.Second - 1: 1} {
		h := newHolder(t)
		ctx := h.attach()
		h.clock.Advance(time.Second)
		h.clock.StepWall(step)
		h.Prolong(h.clock.Now(), ttl)
		h.requireLeft(validity)
		if got := ctx.Shortenings(); got != want {
			t.Errorf("%d shortenings after a step of %v, want %d", got, step, want)
		}
	}
}

func TestProlongClearsTheLastFailure(t *testing.T) {
	h, failure, other := newHolder(t), errors.New("no quorum"), errors.New("other")
	h.NoteFailedExtension(failure)
	testenv.ErrorIs(t, h.LastFailure(other), failure)
	h.Prolong(h.clock.Now(), ttl)
	testenv.ErrorIs(t, h.LastFailure(other), other)
}

func TestEndKeepsTheFirstReason(t *testing.T) {
	reasons := []error{lease.ErrExpired, lease.ErrLost, lease.ErrReleased}
	for _, first := range reasons {
		for _, second := range reasons {
			h := newHolder(t)
			ctx := h.attach()
			h.End(first)
			testenv.ErrorIs(t, cause(ctx), first)
			testenv.ErrorIs(t, h.End(second), first)
			testenv.ErrorIs(t, h.Err(), first)
		}
	}
}

func TestEndBuildsNoErrorForAReleaseWithoutContexts(t *testing.T) {
	testenv.NoError(t, newHolder(t).End(lease.ErrReleased))
}

func TestEndExplainsTheReason(t *testing.T) {
	failure := errors.New("no quorum")
	for _, c := range []struct {
		reason, extension error
		want              string
	}{
		{lease.ErrExpired, nil, "lease expired: it was not extended for 9.898s"},
		{lease.ErrExpired, failure, "lease expired: last extension: no quorum"},
		{lease.ErrLost, nil, "lock lost to another client"},
		{lease.ErrLost, failure, "lock lost to another client: last extension: no quorum"},
		{lease.ErrLost, lease.ErrRevoked, "revoked by an operator"},
		{lease.ErrReleased, failure, "lock already released"},
	} {
		h := newHolder(t)
		h.NoteFailedExtension(c.extension)
		h.End(c.reason)
		testenv.ErrorIs(t, h.Err(), c.reason)
		if got, want := h.Err().Error(), `redlock: lock "job": `+c.want; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAnnounceReportsALossOnceAndNoRelease(t *testing.T) {
	for reason, want := range map[error][]error{
		lease.ErrExpired: {lease.ErrExpired}, lease.ErrLost: {lease.ErrLost}, lease.ErrReleased: nil,
	} {
		h := newHolder(t)
		h.Watch()
		h.Announce()
		h.requireLosses()
		h.End(reason)
		h.Announce()
		h.requireLosses(want...)
		h.Announce()
		h.clock.Advance(ttl)
		h.requireLosses(want...)
	}
}

func TestAnnounceNeedsNoCallback(t *testing.T) {
	h := newHolder(t)
	h.Terms.Lost = nil
	h.End(lease.ErrLost)
	h.Announce()
	h.requireLosses()
}

func TestTimerAnnouncesALossThatEndDidNotAnnounce(t *testing.T) {
	h := newHolder(t)
	h.Watch()
	h.End(lease.ErrLost)
	h.clock.Advance(validity)
	h.requireLosses(lease.ErrLost)
}

func TestTimerEndsTheLeaseAtItsExactTime(t *testing.T) {
	for name, meanwhile := range map[string]func(*holder){
		"nothing":         func(*holder) {},
		"an extension":    func(h *holder) { h.Prolong(h.clock.Now(), ttl) },
		"a forward step":  func(h *holder) { h.clock.StepWall(time.Second) },
		"a backward step": func(h *holder) { h.clock.StepWall(-time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			h := newHolder(t)
			ctx := h.attach()
			h.clock.Advance(time.Second)
			meanwhile(h)
			h.clock.Advance(h.Left() - 1)
			testenv.NoError(t, cause(ctx))
			h.clock.Advance(1)
			testenv.ErrorIs(t, cause(ctx), lease.ErrExpired)
			h.requireLosses(lease.ErrExpired)
		})
	}
}

// A pausingClock counts the timers. It pauses the process just before it sets each of the first ones.
type pausingClock struct {
	*clock.Virtual
	pauses       []time.Duration
	set, stopped int
}

func (c *pausingClock) AfterFunc(d time.Duration, f func()) func() bool {
	if c.set < len(c.pauses) {
		c.Advance(c.pauses[c.set])
	}
	c.set++
	stop := c.Virtual.AfterFunc(d, f)
	return func() bool {
		c.stopped++
		return stop()
	}
}

func TestTimerIsNotLateAfterAProcessPause(t *testing.T) {
	for _, pauses := range [][]time.Duration{{time.Millisecond}, {time.Second, time.Second}, {validity}} {
		h := newHolder(t)
		h.Terms.Clock = &pausingClock{Virtual: h.clock, pauses: pauses}
		h.Watch()
		h.clock.Advance(h.Left())
		h.requireLosses(lease.ErrExpired)
	}
}

func TestWatchSetsOneTimerWhichAReleaseStops(t *testing.T) {
	h := newHolder(t)
	timers := &pausingClock{Virtual: h.clock}
	h.Terms.Clock = timers
	h.Watch()
	h.Watch()
	h.End(lease.ErrReleased)
	if timers.set != 1 || timers.stopped != 1 {
		t.Errorf("%d timers were set and %d were stopped, want one each", timers.set, timers.stopped)
	}
}

func TestAttachEndsTheContextOfAnEndedLease(t *testing.T) {
	for _, reason := range []error{lease.ErrExpired, lease.ErrLost, lease.ErrReleased} {
		h := newHolder(t)
		h.Watch()
		h.End(reason)
		testenv.ErrorIs(t, cause(h.attach()), reason)
	}
}

// Otherwise each call of Err would cancel all of them again.
func TestEndDropsTheContexts(t *testing.T) {
	h := newHolder(t)
	ctx := weak.Make(h.attach())
	h.End(lease.ErrLost)
	runtime.GC()
	if ctx.Value() != nil {
		t.Error("the lease keeps a context that has ended")
	}
	runtime.KeepAlive(h)
}

func TestContextThatHasEndedChecksNoLease(t *testing.T) {
	ctx := lease.NewContext(t.Context(), func() error {
		t.Error("the context checks its leases")
		return nil
	})
	ctx.Cancel()
	<-ctx.Done()
	testenv.ErrorIs(t, ctx.Err(), context.Canceled)
}

func TestDetachEndsOnlyItsOwnContext(t *testing.T) {
	h := newHolder(t)
	detached, other := h.attach(), h.attach()
	h.Detach(detached)
	testenv.ErrorIs(t, cause(detached), context.Canceled)
	testenv.NoError(t, other.Err())
	h.End(lease.ErrLost)
	testenv.ErrorIs(t, cause(other), lease.ErrLost)
}

func TestDetachedContextSeesNoShortening(t *testing.T) {
	h := newHolder(t)
	ctx := h.attach()
	h.Detach(ctx)
	h.clock.Advance(time.Second)
	h.clock.StepWall(-time.Hour)
	if h.Prolong(h.clock.Now(), ttl); ctx.Shortenings() != 0 {
		t.Error("the lease has reported a shortening to a detached context")
	}
}

// A lateClock never runs its timers.
type lateClock struct{ *clock.Virtual }

func (lateClock) AfterFunc(time.Duration, func()) func() bool { return func() bool { return true } }

func TestContextEndsEvenIfTheTimerIsLate(t *testing.T) {
	for method, call := range map[string]func(*lease.Context){
		"Err":  func(ctx *lease.Context) { ctx.Err() },
		"Done": func(ctx *lease.Context) { ctx.Done() },
	} {
		t.Run(method, func(t *testing.T) {
			h := newHolder(t)
			h.Terms.Clock = lateClock{h.clock}
			ctx := h.attach()
			h.clock.Advance(validity)
			testenv.NoError(t, cause(ctx))
			call(ctx)
			testenv.ErrorIs(t, cause(ctx), lease.ErrExpired)
		})
	}
}

func TestCancelEndsTheContextAndNotTheLease(t *testing.T) {
	h := newHolder(t)
	ctx := h.attach()
	ctx.Cancel()
	testenv.ErrorIs(t, ctx.Err(), context.Canceled)
	testenv.NoError(t, h.Err())
}
