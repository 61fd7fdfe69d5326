package redlock

import (
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// writerPriority lets a reader wait like a writer if it fails again and again. The masters that it reaches then have different tokens, and
// agree only after all readers have left. A reader may stay forever, so the waiter keeps new ones out only once, for one TTL.
type writerPriority struct {
	lockedOut bool // a poll cannot tell whether the present readers admit this one, so it waits for their end
	active    bool
	until     time.Duration // since the start of the wait; 0 if it was never active
}

// refused begins or ends the writer priority of a reader.
func (k reader) refused(w *waiter) {
	if !w.ticket.drawn() {
		return
	}
	p := &w.priority
	if errors.Is(w.reason, ErrHeld) || w.metReaders() { // masters that disagree on a token may name no holder
		p.lockedOut = w.metReaders() && (p.lockedOut || w.refusals >= maxReaderRefusals)
	}
	if p.lockedOut && p.until == 0 {
		p.until = w.waited() + w.settings.ttl
	}
	if active := w.waited() < p.until; active != p.active {
		k.returnTicket(w)
		p.active = active
		w.ticket.text = k.ticketText(w)
	}
}

// attemptIsDue reports whether a reader that has been in line for so long must ask again, although the
// lock looks taken. A master that admits this reader may be back, and a poll would not show that. Such an
// attempt costs three requests, so it comes no more often than the present readers repair that master,
// and once more to end the priority.
func (p *writerPriority) attemptIsDue(waited, inLine time.Duration) bool {
	mayBeAdmitted := (p.active || p.lockedOut) && inLine >= vote.SkipAge
	priorityIsOver := p.active && waited >= p.until
	return mayBeAdmitted || priorityIsOver
}

// metReaders reports whether readers had the key on a master in the last attempt.
func (w *waiter) metReaders() bool {
	return w.refusal != nil && slices.ContainsFunc(w.refusal.Masters(), func(m *MasterError) bool {
		held, ok := m.Err.(*heldError)
		return ok && held.value == transport.SharedHolder
	})
}

// awaitsReaders reports whether the waiter is locked out by readers that are still there. They may lack a quorum of its masters.
func (p *writerPriority) awaitsReaders(v *view) bool {
	holder, _ := v.Holder()
	return p.lockedOut && holder == transport.SharedHolder
}

func (k reader) ticketText(w *waiter) string {
	if w.priority.active {
		return k.ordinary.ticketText(w)
	}
	return transport.ReadingTicket(w.ticket.time, w.client.core.reservationLife(), w.ticket.channel)
}

func (reader) adjustPoll(w *waiter, r *round) { r.Shared = !w.priority.active && !w.priority.lockedOut }

// returnTicket wakes the readers that its writer priority has kept out.
func (reader) returnTicket(w *waiter) { w.removeTicket(w.priority.active) }
