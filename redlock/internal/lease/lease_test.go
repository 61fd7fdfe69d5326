package lease_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/lease"
)

// A lease reads two clocks, the boot-time clock and the wall clock, and trusts the one on which more
// time has passed. In these tests, Advance moves both clocks and runs the timers that are due, while
// StepWall moves only the wall clock.

const (
	ttl      = 10 * time.Second
	validity = 9898 * time.Millisecond // the TTL minus 1 % of drift and 2 ms
)

// endReasons lists the ways in which a lease can end.
var endReasons = []error{lease.ErrExpired, lease.ErrLost, lease.ErrReleased}

// A holder has a lease that began when the holder was created.
type holder struct {
	*lease.Lease
	t      *testing.T
	clock  *clock.Virtual
	losses []error // the reasons that Terms.Lost has received
}

// newHolder begins a lease named "job" with the TTL ttl, on a virtual clock. The expiry timer does not
// run until the test calls Watch or attach.
func newHolder(t *testing.T) *holder {
	h := &holder{t: t, clock: clock.NewVirtual(time.Date(2020, 1, 1, 12, 0, 0, 0, time.UTC))}
	lost := func(_ string, reason error) { h.losses = append(h.losses, reason) }
	h.Lease = &lease.Lease{Name: "job", Terms: &lease.Terms{Clock: h.clock, DriftFactor: 0.01, Lost: lost}}
	h.Begin(h.clock.Now(), ttl)
	return h
}

// attach returns a context that is canceled when the lease is over.
func (h *holder) attach() *lease.Context {
	ctx := lease.NewContext(h.t.Context(), h.Err)
	h.Attach(ctx)
	return ctx
}

// requireLeft checks for how much longer the lease is valid.
func (h *holder) requireLeft(want time.Duration) {
	h.t.Helper()
	require.Equal(h.t, want, h.Left(), "time left")
}

// requireLosses checks that Terms.Lost has received exactly these errors, compared by identity.
func (h *holder) requireLosses(want ...error) {
	h.t.Helper()
	require.True(h.t, slices.Equal(want, h.losses), "Lost has received %v, want %v", h.losses, want)
}

// cause returns why a context was canceled. It does not make the context read the clock.
func cause(ctx *lease.Context) error { return context.Cause(ctx.Context) }

func TestValiditySubtractsTheDrift(t *testing.T) {
	tests := map[string]struct {
		factor    float64
		ttl, want time.Duration
	}{
		"no drift leaves the 2 ms margin": {factor: 0, ttl: time.Second, want: 998 * time.Millisecond},
		"usual drift":                     {factor: 0.01, ttl: ttl, want: validity},
		"large drift":                     {factor: 0.25, ttl: time.Second, want: 748 * time.Millisecond},
		"TTL below the margin":            {factor: 0, ttl: time.Millisecond, want: -time.Millisecond},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			terms := lease.Terms{DriftFactor: tt.factor}

			assert.Equal(t, tt.want, terms.Validity(tt.ttl))
		})
	}
}

func TestLeaseCountsFromItsStart(t *testing.T) {
	h := newHolder(t)
	end := h.clock.Now().Add(validity)

	h.clock.Advance(time.Second)

	h.requireLeft(validity - time.Second)
	assert.Equal(t, ttl-time.Second, h.KeyLife())
	assert.Equal(t, end, h.EndsAt())
	assert.WithinDuration(t, end.Wall, h.Until(), 0)
}

func TestErrReportsExpiryExactlyOnTime(t *testing.T) {
	h := newHolder(t)

	h.clock.Advance(validity - time.Nanosecond)
	require.NoError(t, h.Err())

	h.clock.Advance(time.Nanosecond)
	require.ErrorIs(t, h.Err(), lease.ErrExpired)
	assert.Empty(t, h.losses) // the caller of Err may hold a mutex that Lost needs
}

func TestLeftFollowsTheClockThatHasAdvancedFurther(t *testing.T) {
	tests := map[string]struct{ step, want time.Duration }{
		"the wall clock steps back":            {step: -time.Hour, want: validity - time.Second},
		"the wall clock steps forward":         {step: time.Second, want: validity - 2*time.Second},
		"the wall clock steps past the expiry": {step: time.Hour, want: 0},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			h := newHolder(t)

			h.clock.Advance(time.Second)
			h.clock.StepWall(tt.step)

			h.requireLeft(tt.want)
		})
	}
}

func TestLeaseStaysEndedIfTheWallClockStepsBack(t *testing.T) {
	h := newHolder(t)

	h.clock.StepWall(time.Hour)
	require.ErrorIs(t, h.Err(), lease.ErrExpired)

	h.clock.StepWall(-time.Hour)
	require.ErrorIs(t, h.Err(), lease.ErrExpired)
	h.requireLeft(0)
}

// An extension is accepted only if it is answered before both the old lease and the new one expire.
// The later of the two expiries then applies.
func TestProlongCountsFromTheRequestAndNeverShortens(t *testing.T) {
	const shortValidity = 988 * time.Millisecond // for a TTL of one second
	tests := map[string]struct {
		sent, answered time.Duration // the times of the extension, from the start of the lease
		ttl            time.Duration // the extension's TTL
		wantAccepted   bool
		wantLeft       time.Duration // at the time of the answer
	}{
		"in time": {
			sent: 2 * time.Second, answered: 3 * time.Second, ttl: ttl,
			wantAccepted: true, wantLeft: validity - time.Second,
		},
		"just before the old lease expires": {
			sent: 2 * time.Second, answered: validity - time.Nanosecond, ttl: ttl,
			wantAccepted: true, wantLeft: 2*time.Second + time.Nanosecond,
		},
		"when the old lease expires": {
			sent: 2 * time.Second, answered: validity, ttl: ttl,
			wantAccepted: false, wantLeft: 0,
		},
		"a short TTL that expires earlier": {
			sent: 2 * time.Second, answered: 2 * time.Second, ttl: time.Second,
			wantAccepted: true, wantLeft: validity - 2*time.Second,
		},
		"a short TTL that expires later": {
			sent: 9 * time.Second, answered: 9 * time.Second, ttl: time.Second,
			wantAccepted: true, wantLeft: shortValidity,
		},
		"just before the new lease expires": {
			sent: 0, answered: shortValidity - time.Nanosecond, ttl: time.Second,
			wantAccepted: true, wantLeft: validity - shortValidity + time.Nanosecond,
		},
		"when the new lease expires": {
			sent: 0, answered: shortValidity, ttl: time.Second,
			wantAccepted: false, wantLeft: validity - shortValidity,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			h := newHolder(t)
			sent := h.clock.Now().Add(tt.sent)
			h.clock.Advance(tt.answered)

			accepted := h.Prolong(sent, tt.ttl)

			assert.Equal(t, tt.wantAccepted, accepted)
			h.requireLeft(tt.wantLeft)
		})
	}
}

func TestProlongKeepsTheLaterEndIfExtensionsOvertakeEachOther(t *testing.T) {
	h := newHolder(t)
	first, second := h.clock.Now().Add(time.Second), h.clock.Now().Add(2*time.Second)
	h.clock.Advance(2 * time.Second)

	assert.True(t, h.Prolong(second, ttl), "the later extension")
	assert.True(t, h.Prolong(first, ttl), "the overtaken extension")

	h.requireLeft(validity)
}

func TestProlongDoesNotReviveAnEndedLease(t *testing.T) {
	for _, reason := range endReasons {
		t.Run(reason.Error(), func(t *testing.T) {
			h := newHolder(t)
			h.End(reason)

			accepted := h.Prolong(h.clock.Now(), 2*ttl)

			assert.False(t, accepted)
			h.requireLeft(0)
			require.ErrorIs(t, h.Err(), reason)
		})
	}
}

// A shortening is an extension that moves the expiry to an earlier time on one of the two clocks.
// Callers that cache the expiry recompute it when the number of shortenings changes.
func TestProlongCountsAShorteningOnlyIfOneClockShowsAnEarlierEnd(t *testing.T) {
	// The extension gains one second, so only a larger step back makes the lease end earlier.
	tests := map[string]struct {
		step time.Duration
		want int64
	}{
		"no step":                 {step: 0, want: 0},
		"a step forward":          {step: time.Second, want: 0},
		"a step back by the gain": {step: -time.Second, want: 0},
		"a larger step back":      {step: -time.Second - time.Nanosecond, want: 1},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			h := newHolder(t)
			first, second := h.attach(), h.attach()
			h.clock.Advance(time.Second)
			h.clock.StepWall(tt.step)

			h.Prolong(h.clock.Now(), ttl)

			h.requireLeft(validity)
			assert.Equal(t, tt.want, first.Shortenings())
			assert.Equal(t, tt.want, second.Shortenings())
		})
	}
}

// LastFailure returns its argument if no failure is recorded.
func TestProlongClearsTheLastFailure(t *testing.T) {
	h := newHolder(t)
	failure, fallback := errors.New("no quorum"), errors.New("fallback")
	h.NoteFailedExtension(failure)
	require.ErrorIs(t, h.LastFailure(fallback), failure)

	h.Prolong(h.clock.Now(), ttl)

	require.ErrorIs(t, h.LastFailure(fallback), fallback)
}

func TestEndKeepsTheFirstReason(t *testing.T) {
	for _, first := range endReasons {
		for _, second := range endReasons {
			t.Run(fmt.Sprint(first, ", then ", second), func(t *testing.T) {
				h := newHolder(t)
				ctx := h.attach()

				h.End(first)
				require.ErrorIs(t, cause(ctx), first)

				require.ErrorIs(t, h.End(second), first)
				require.ErrorIs(t, h.Err(), first)
			})
		}
	}
}

// A release needs the error only as the cause for its contexts, so End does not build it otherwise.
func TestEndBuildsNoErrorForAReleaseWithoutContexts(t *testing.T) {
	h := newHolder(t)

	err := h.End(lease.ErrReleased)

	require.NoError(t, err)
}

func TestEndExplainsTheReason(t *testing.T) {
	failure := errors.New("no quorum")
	tests := map[string]struct {
		reason       error
		extensionErr error
		want         string
	}{
		"expired": {
			reason: lease.ErrExpired,
			want:   "lease expired: it was not extended for 9.898s",
		},
		"expired after a failed extension": {
			reason:       lease.ErrExpired,
			extensionErr: failure,
			want:         "lease expired: last extension: no quorum",
		},
		"lost": {
			reason: lease.ErrLost,
			want:   "lock lost to another client",
		},
		"lost after a failed extension": {
			reason:       lease.ErrLost,
			extensionErr: failure,
			want:         "lock lost to another client: last extension: no quorum",
		},
		"revoked": {
			reason:       lease.ErrLost,
			extensionErr: lease.ErrRevoked,
			want:         "revoked by an operator",
		},
		"released after a failed extension": {
			reason:       lease.ErrReleased,
			extensionErr: failure,
			want:         "lock already released",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			h := newHolder(t)
			h.NoteFailedExtension(tt.extensionErr)

			h.End(tt.reason)

			require.ErrorIs(t, h.Err(), tt.reason)
			assert.EqualError(t, h.Err(), `redlock: lock "job": `+tt.want)
		})
	}
}

func TestAnnounceReportsALossOnceAndNoRelease(t *testing.T) {
	tests := map[string]struct {
		reason     error
		wantLosses []error
	}{
		"expired":  {reason: lease.ErrExpired, wantLosses: []error{lease.ErrExpired}},
		"lost":     {reason: lease.ErrLost, wantLosses: []error{lease.ErrLost}},
		"released": {reason: lease.ErrReleased, wantLosses: nil},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			h := newHolder(t)
			h.Watch()

			h.Announce()
			assert.Empty(t, h.losses) // the lease is still valid

			h.End(tt.reason)
			h.Announce()
			h.requireLosses(tt.wantLosses...)

			// Neither another call nor the timer reports the loss again.
			h.Announce()
			h.clock.Advance(ttl)
			h.requireLosses(tt.wantLosses...)
		})
	}
}

func TestAnnounceNeedsNoCallback(t *testing.T) {
	h := newHolder(t)
	h.Terms.Lost = nil
	h.End(lease.ErrLost)

	assert.NotPanics(t, h.Announce)

	assert.Empty(t, h.losses)
}

func TestTimerAnnouncesALossThatEndDidNotAnnounce(t *testing.T) {
	h := newHolder(t)
	h.Watch()

	h.End(lease.ErrLost)
	h.clock.Advance(validity)

	h.requireLosses(lease.ErrLost)
}

func TestTimerExpiresTheLeaseExactlyOnTime(t *testing.T) {
	tests := map[string]func(*holder){
		"nothing":         func(*holder) {},
		"an extension":    func(h *holder) { h.Prolong(h.clock.Now(), ttl) },
		"a forward step":  func(h *holder) { h.clock.StepWall(time.Second) },
		"a backward step": func(h *holder) { h.clock.StepWall(-time.Hour) },
	}
	for name, meanwhile := range tests {
		t.Run(name, func(t *testing.T) {
			h := newHolder(t)
			ctx := h.attach()
			h.clock.Advance(time.Second)
			meanwhile(h)

			h.clock.Advance(h.Left() - time.Nanosecond)
			require.NoError(t, cause(ctx))

			h.clock.Advance(time.Nanosecond)
			require.ErrorIs(t, cause(ctx), lease.ErrExpired)
			h.requireLosses(lease.ErrExpired)
		})
	}
}

// A pausingClock counts the timers that are set and stopped. Just before it sets timer i, it
// simulates a process pause of pauses[i].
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

// A pause between reading the clock and setting the timer would make the timer late by the length of
// the pause. Only Watch and its timer report a loss here, so a late timer would leave the list empty.
func TestTimerIsNotLateAfterAProcessPause(t *testing.T) {
	tests := map[string][]time.Duration{
		"a short pause":              {time.Millisecond},
		"two pauses in a row":        {time.Second, time.Second},
		"a pause of the whole lease": {validity},
	}
	for name, pauses := range tests {
		t.Run(name, func(t *testing.T) {
			h := newHolder(t)
			h.Terms.Clock = &pausingClock{Virtual: h.clock, pauses: pauses}

			h.Watch()
			h.clock.Advance(h.Left())

			h.requireLosses(lease.ErrExpired)
		})
	}
}

func TestWatchSetsOneTimerWhichAReleaseStops(t *testing.T) {
	h := newHolder(t)
	timers := &pausingClock{Virtual: h.clock}
	h.Terms.Clock = timers

	h.Watch()
	h.Watch()
	h.End(lease.ErrReleased)

	assert.Equal(t, 1, timers.set, "timers set")
	assert.Equal(t, 1, timers.stopped, "timers stopped")
}

// No call has noticed the expiry yet, and the extension itself was quick enough.
func TestProlongDoesNotReviveALeaseThatExpiredUnnoticed(t *testing.T) {
	h := newHolder(t)
	h.clock.Advance(validity - time.Second)
	requested := h.clock.Now()
	h.clock.Advance(time.Second)

	assert.False(t, h.Prolong(requested, ttl))
	h.requireLeft(0)
}

// A hookedClock calls onNow before each reading.
type hookedClock struct {
	clock.Clock
	onNow func()
}

func (c hookedClock) Now() clock.Reading {
	c.onNow()
	return c.Clock.Now()
}

func TestProlongFailsIfTheLockIsLostDuringTheCall(t *testing.T) {
	h := newHolder(t)
	readings := 0
	h.Terms.Clock = hookedClock{h.clock, func() {
		if readings++; readings == 2 { // the first reading finds the lease valid
			h.End(lease.ErrLost)
		}
	}}

	assert.False(t, h.Prolong(h.clock.Now(), ttl))
}

func TestErrBlamesTheExtensionLimitOnlyIfTheLeaseReachedIt(t *testing.T) {
	const lifetime = ttl + time.Second
	tests := map[time.Duration]string{
		lifetime:                      "limit of 11s",
		lifetime + time.Millisecond/2: "limit of 11.0005s", // a TTL is rounded down to milliseconds
		2 * lifetime:                  "not extended",
	}
	for limit, want := range tests {
		h := newHolder(t)
		h.Terms.AutoExtendLimit = limit
		h.clock.Advance(time.Second)
		require.True(t, h.Prolong(h.clock.Now(), ttl))

		h.clock.Advance(ttl)

		assert.ErrorContains(t, h.Err(), want)
	}
}

func TestRevocationMatchesErrLostAndNoOtherReason(t *testing.T) {
	err := lease.ExtensionDetail("job", lease.ErrRevoked)

	for _, reason := range endReasons {
		assert.Equal(t, reason == lease.ErrLost, errors.Is(err, reason), "%v", reason)
	}
}
