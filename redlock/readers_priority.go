package redlock

import (
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A waiting reader can fail again and again although only readers hold the lock. The masters that it
// reaches then have different tokens, and they agree only after all readers have left. New readers
// would keep that from ever happening. So the waiter takes writer priority: it changes its ticket
// into that of a writer, which keeps new readers out.
//
// One of the present readers may stay forever. So a waiter takes the priority only once, and for one
// TTL.

// maxReaderRefusals is how many attempts of a waiting reader fail in a row before it takes writer
// priority.
const maxReaderRefusals = 4

// A writerPriority is the state of a waiting reader that other readers keep out. For all other
// waiters it stays zero.
type writerPriority struct {
	// lockedOut is true once readers have refused this waiter again and again, and until another
	// kind of holder refuses it. A poll cannot tell whether the present readers would admit this
	// one, so the waiter then waits for them to leave.
	lockedOut bool

	// active is true while the waiter has the ticket of a writer.
	active bool

	// until is when the priority ends, counted like [waiter.waited]. It is 0 if the waiter has never
	// taken the priority.
	until time.Duration
}

// hasWriterPriority reports whether a reader with this ticket has writer priority. A reader that has
// not waited has no ticket.
func hasWriterPriority(ticket string) bool { return ticket != "" && !transport.Reads(ticket) }

// refused runs after each failed contest of a waiting reader. It begins or ends the writer priority
// if that is due, by replacing the waiter's ticket.
func (k reader) refused(w *waiter) {
	if !w.ticket.drawn() {
		return
	}
	p := &w.priority
	switch {
	case w.metReaders(): // the reason need not be ErrHeld: masters with different tokens may name no holder
		p.lockedOut = p.lockedOut || w.refusals >= maxReaderRefusals
	case errors.Is(w.reason, ErrHeld):
		p.lockedOut = false
	}
	if neverTaken := p.until == 0; p.lockedOut && neverTaken {
		p.until = w.waited() + w.settings.ttl
	}
	if active := w.waited() < p.until; active != p.active {
		k.returnTicket(w)
		p.active = active
		w.ticket.text = k.ticketText(w)
	}
}

// metReaders reports whether any master has refused the waiter's last attempt because readers had
// the key.
func (w *waiter) metReaders() bool {
	return w.refusal != nil && slices.ContainsFunc(w.refusal.Masters(), func(m *MasterError) bool {
		held, ok := m.Err.(*heldError)
		return ok && held.value == transport.SharedHolder
	})
}

// attemptIsDue reports whether a reader must leave the line for an attempt, although the lock looks
// taken. waited is the length of its whole wait, and inLine is the time since it last entered the
// line.
//
// A master that would admit the reader may have come back, and a poll would not show that. An
// attempt costs three requests, so the reader makes one only as often as the present readers repair
// such a master. One more attempt is due when the priority is over, because only a failed attempt
// ends it.
func (p *writerPriority) attemptIsDue(waited, inLine time.Duration) bool {
	mayBeAdmitted := p.waitsLikeWriter() && inLine >= vote.SkipAge
	priorityIsOver := p.active && waited >= p.until
	return mayBeAdmitted || priorityIsOver
}

// waitsLikeWriter reports whether the reader waits until all present readers have left.
func (p *writerPriority) waitsLikeWriter() bool { return p.active || p.lockedOut }

// awaitsReaders reports whether the readers that lock the waiter out are still there. They count as
// a holder even if they lack a quorum of the masters that the waiter reaches.
func (p *writerPriority) awaitsReaders(v *view) bool {
	holder, _ := v.Holder()
	return p.lockedOut && holder == transport.SharedHolder
}

// ticketText returns the ticket of a reader, or that of a writer while the priority is active.
func (k reader) ticketText(w *waiter) string {
	if w.priority.active {
		return k.ordinary.ticketText(w)
	}
	return transport.ReadingTicket(w.ticket.time, w.client.core.reservationLife(), w.ticket.channel)
}

// adjustPoll lets a reader that waits like a writer also poll like one. The masters then report the
// lock as taken while readers hold it.
func (reader) adjustPoll(w *waiter, r *round) { r.Shared = !w.priority.waitsLikeWriter() }

// returnTicket removes the reader's ticket from the lists. If that was the ticket of a writer, the
// masters also wake the readers that it has kept out.
func (reader) returnTicket(w *waiter) { w.removeTicket(w.priority.active) }
