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

// maxReaderRefusals is how many attempts of a waiting reader must fail in a row before the reader
// takes the ticket of a writer, which keeps new readers out.
const maxReaderRefusals = 4

// A writerPriority is the state of a waiting reader that other readers keep out. For all other
// waiters it stays zero.
type writerPriority struct {
	// lockedOut becomes true when maxReaderRefusals attempts have failed, and the last of them has
	// met readers. It becomes false when another kind of holder refuses the waiter. While it is
	// true, the waiter waits for the readers to leave, because a poll cannot tell whether the
	// masters would admit it.
	lockedOut bool

	// active is true while the waiter has the ticket of a writer.
	active bool

	// until is when the priority ends, counted like [waiter.waited]. It is 0 if the waiter has never
	// taken the priority.
	until time.Duration
}

// hasWriterPriority reports whether a reader with this ticket keeps new readers out, as a waiting
// writer does. A reader that has not waited has the ticket "", and no priority.
func hasWriterPriority(ticket string) bool { return ticket != "" && !transport.Reads(ticket) }

// refused runs after each failed contest of a waiting reader. It begins or ends the writer priority
// if that is due, by replacing the waiter's ticket.
func (k reader) refused(w *waiter) {
	if !w.ticket.issued() {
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

// attemptIsDue reports whether a reader that other readers keep out must make an attempt, although
// the lock looks taken. waited is the length of the reader's whole wait, and inLine is the time
// since it last entered the line.
//
// An attempt is due once per [vote.SkipAge], because a master that would admit the reader may have
// come back, and a poll would not show that. More attempts would be wasted: each costs three
// requests, and the present readers repair such a master only at that interval.
//
// An attempt is also due when the time of the writer priority is over, because the waiter gives up
// the writer's ticket only after a failed attempt.
func (p *writerPriority) attemptIsDue(waited, inLine time.Duration) bool {
	mayBeAdmitted := p.waitsLikeWriter() && inLine >= vote.SkipAge
	priorityIsOver := p.active && waited >= p.until
	return mayBeAdmitted || priorityIsOver
}

// waitsLikeWriter reports whether the reader waits until all present readers have left.
func (p *writerPriority) waitsLikeWriter() bool { return p.active || p.lockedOut }

// awaitsReaders reports whether readers keep this waiter out, and the poll v shows that they are
// still there. The waiter then treats them as the lock's holder, even if the poll has found them on
// fewer masters than a quorum.
func (p *writerPriority) awaitsReaders(v *pollResult) bool {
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

// adjustPoll makes the reader's poll that of a writer while the reader waits for all other readers
// to leave. The masters then report the lock as taken for as long as readers hold it.
func (reader) adjustPoll(w *waiter, r *round) { r.Shared = !w.priority.waitsLikeWriter() }

// returnTicket removes the reader's ticket from the masters' lists. If the reader had writer
// priority, its ticket has kept other readers waiting, so the masters also wake those readers.
func (reader) returnTicket(w *waiter) { w.removeTicket(w.priority.active) }
