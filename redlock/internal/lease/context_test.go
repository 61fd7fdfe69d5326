package lease_test

import (
	"context"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/lease"
)

func TestAttachCancelsTheContextIfTheLeaseIsOver(t *testing.T) {
	for _, reason := range endReasons {
		t.Run(reason.Error(), func(t *testing.T) {
			h := newHolder(t)
			h.Watch()
			h.End(reason)

			ctx := h.attach()

			require.ErrorIs(t, cause(ctx), reason)
		})
	}
}

// If the lease kept its canceled contexts, each call of Err would cancel all of them again.
func TestEndDropsTheContexts(t *testing.T) {
	h := newHolder(t)
	ctx := weak.Make(h.attach())

	h.End(lease.ErrLost)
	runtime.GC()

	assert.Nil(t, ctx.Value(), "the canceled context should have been garbage collected")
	runtime.KeepAlive(h)
}

// Done and Err normally check the lease, through the function that is passed to NewContext.
func TestCanceledContextChecksNoLease(t *testing.T) {
	failIfCalled := func() error {
		assert.Fail(t, "the canceled context has checked its leases")
		return nil
	}
	ctx := lease.NewContext(t.Context(), failIfCalled)
	ctx.Cancel()

	<-ctx.Done()

	require.ErrorIs(t, ctx.Err(), context.Canceled)
}

func TestDetachCancelsOnlyItsOwnContext(t *testing.T) {
	h := newHolder(t)
	detached, other := h.attach(), h.attach()

	h.Detach(detached)
	require.ErrorIs(t, cause(detached), context.Canceled)
	require.NoError(t, other.Err())

	h.End(lease.ErrLost)
	require.ErrorIs(t, cause(other), lease.ErrLost)
}

func TestDetachedContextSeesNoShortening(t *testing.T) {
	h := newHolder(t)
	ctx := h.attach()
	h.Detach(ctx)

	// An attached context would count this extension, which ends earlier on the wall clock.
	h.clock.Advance(time.Second)
	h.clock.StepWall(-time.Hour)
	h.Prolong(h.clock.Now(), ttl)

	assert.Zero(t, ctx.Shortenings())
}

// A lateClock never runs its timers.
type lateClock struct{ *clock.Virtual }

func (lateClock) AfterFunc(time.Duration, func()) func() bool { return func() bool { return true } }

func TestContextIsCanceledEvenIfTheTimerIsLate(t *testing.T) {
	tests := map[string]func(*lease.Context){
		"Err":  func(ctx *lease.Context) { ctx.Err() },
		"Done": func(ctx *lease.Context) { ctx.Done() },
	}
	for method, call := range tests {
		t.Run(method, func(t *testing.T) {
			h := newHolder(t)
			h.Terms.Clock = lateClock{h.clock}
			ctx := h.attach()
			h.clock.Advance(validity)
			require.NoError(t, cause(ctx), "nothing has noticed the expiry yet")

			call(ctx)

			require.ErrorIs(t, cause(ctx), lease.ErrExpired)
		})
	}
}

func TestCancelingAContextLeavesTheLeaseValid(t *testing.T) {
	h := newHolder(t)
	ctx := h.attach()

	ctx.Cancel()

	require.ErrorIs(t, ctx.Err(), context.Canceled)
	require.NoError(t, h.Err())
}

func TestCancelWithSetsTheCause(t *testing.T) {
	ctx := newHolder(t).attach()

	ctx.CancelWith(lease.ErrReleased)

	assert.ErrorIs(t, cause(ctx), lease.ErrReleased)
}

// A hookedParent calls onCancel as soon as a context that is derived from it is canceled.
type hookedParent struct {
	context.Context
	onCancel func()
}

func (hookedParent) Value(any) any { return nil } // makes package context use AfterFunc

func (p hookedParent) AfterFunc(func()) (stop func() bool) {
	return func() bool {
		p.onCancel()
		return true
	}
}

func TestEndCancelsEveryContextEvenIfOneIsDetachedMeanwhile(t *testing.T) {
	h := newHolder(t)
	h.Attach(lease.NewContext(hookedParent{t.Context(), h.DropEnded}, h.Err))
	second := h.attach()

	h.End(lease.ErrLost)

	assert.ErrorIs(t, cause(second), lease.ErrLost)
}
