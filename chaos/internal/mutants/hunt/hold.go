package main

import (
	"context"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// A hold wraps a granted lock and checks everything that it reports to its holder.
type hold struct {
	*redlock.Lock
	watch *watch
	grant *grant
	ctx   context.Context // must be done once the lock is no longer valid
	ended bool            // the lock has reported that it is no longer valid
	call  *call           // nil in a search without waiters
}

// begin starts monitoring a newly granted lock.
func (h *hold) begin() *hold {
	h.grant.returned = true
	h.watch.trial.holds = append(h.watch.trial.holds, h)
	h.checkValidity(h.Lock.Remaining())
	h.checkExpiry()
	return h
}

func (h *hold) reads() bool { return h.call != nil && h.call.reader }

// Share returns the part of the lock that the client holds, for use by the workload.
func (h *hold) Share() chaos.Share {
	if slots := h.watch.trial.search.kind.slots; slots > 1 {
		return chaos.Share{Limit: int16(slots), Slot: int16(h.Slot())}
	}
	return chaos.Share{Reader: h.reads()}
}

// excludes reports whether h and other must never be valid at the same time.
func (h *hold) excludes(other *hold) bool {
	together := h.reads() && other.reads() && h.Token() == other.Token()
	return other.grant != h.grant && other.Name() == h.Name() && other.Slot() == h.Slot() && !together
}

// Remaining implements chaos.Hold.
func (h *hold) Remaining() time.Duration {
	valid := h.ctx.Err() == nil // check first, because Remaining would cancel the context
	remaining := h.Lock.Remaining()
	if valid && remaining == 0 {
		h.watch.trial.violated(validity, "a lock is no longer held, but its context is still valid")
	}
	h.checkValidity(remaining)
	return remaining
}

// checkValidity checks the remaining validity reported to the holder against what the holder is
// entitled to rely on. If none remains, it records that the lock has ended. Otherwise it also
// checks exclusion, if the search requires it.
func (h *hold) checkValidity(remaining time.Duration) {
	t, left := h.watch.trial, h.watch.left(h.grant)
	if remaining == 0 {
		h.ended = true
		if t.search.lasting {
			t.violated(endurance, "an extended lock was lost while its holder was using it")
		}
		if h.ctx.Err() == nil {
			t.violated(validity, "a lock is no longer held, but its context is not done")
		}
		return
	}
	if h.ended {
		t.violated(validity, "a lock that is no longer held has %v left", remaining)
	}
	if remaining > left {
		t.violated(validity, "a holder considers its lock valid for %v, but a quorum granted only %v", remaining, left)
	}
	if h.Slot() >= t.search.slotCount() {
		t.violated(exclusion, "the lock has no slot %d", h.Slot())
	}
	if !t.search.exclusive {
		return
	}
	if h.call != nil {
		h.checkKeys(remaining)
	}
	for _, other := range t.holds {
		if h.excludes(other) && other.Lock.Remaining() > 0 {
			t.violated(exclusion, "tokens %d and %d are held at the same time", other.Token(), h.Token())
		}
	}
}

// checkRemaining checks how much longer each holder of g considers its lock valid.
func (w *watch) checkRemaining(g *grant) {
	for _, h := range w.trial.holds {
		if h.grant == g {
			h.checkValidity(h.Lock.Remaining())
		}
	}
}

// checkExpiry checks that the lock's context is canceled when the granted lease expires. It watches
// a derived context, which only the lock's timer can cancel.
func (h *hold) checkExpiry() {
	derived, cancel := context.WithCancel(h.ctx)
	after := h.watch.env.Clock.AfterFunc
	after(h.watch.left(h.grant), func() {
		if h.watch.left(h.grant) > 0 {
			cancel()
			h.checkExpiry()
			return
		}
		// After a pause, all overdue timers fire at the same instant, so check slightly later.
		after(time.Millisecond, func() {
			defer cancel()
			if slices.Contains(h.watch.trial.holds, h) && derived.Err() == nil {
				h.watch.trial.violated(validity, "a lock's context outlives the lease that a quorum granted")
			}
		})
	})
}

// Release implements chaos.Hold.
func (h *hold) Release(ctx context.Context) error {
	t := h.watch.trial
	if h.call != nil {
		h.call.client.noteRelease(h.call)
	}
	t.holds = slices.DeleteFunc(t.holds, func(other *hold) bool { return other == h })
	err := h.Lock.Release(ctx)
	if err != nil && t.search.faultFree {
		t.violated(endurance, "a release failed although there was no fault: %v", err)
	}
	switch t.search.tidy {
	case noKey:
		h.watch.checkLater(h.grant, 1)
	case noReturn:
		h.watch.checkLater(h.grant, tidyChecks)
	}
	return err
}
