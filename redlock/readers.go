package redlock

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// WithShared acquires the lock as a reader. Many readers can hold it at the same time, and they have the same token. A caller
// without this option is a writer, and holds the lock alone. New readers wait behind a writer that waits.
//
// Readers of one client with the same owner and TTL share one entry on the masters, however many they are. Each keeps its own lease.
// [Client.Status] and [Client.Revoke] treat them as one holder.
// The masters' load grows with the requests times the entries, so a lock should not have more than a few hundred entries.
//
// A reader cannot become a writer: release the lock first. The client refuses this option with [WithSlots], [WithMinHold] and
// [Client.Lead]. docs/design/proofs/several-holders.md has the rules.
func WithShared() Option { return Option{set: func(s *settings) { s.shared = true }} }

const (
	// maxSplits is how often a reader tries while the masters have different tokens. That may last as long as another reader stays.
	maxSplits = 8

	// maxReaderRefusals is how often a reader fails in a row before it closes the gate.
	maxReaderRefusals = 4
)

// reader is the [kind] of a lock with [WithShared]. A writer has an ordinary lock.
type reader struct{ ordinary }

func (reader) onMasters() transport.Kind { return transport.Kind{Shared: true} }

// ask proposes whole seconds. So the masters agree even if another reader comes first to each of them.
func (reader) ask(ctx context.Context, a *attempt) {
	r := a.nextRound()
	a.member().beginRound(r)
	comesAlone := r.Ticket != "" && !transport.Reads(r.Ticket) // it has closed the gate
	if !comesAlone {
		r.Token = max(r.Token-r.Token%time.Second.Microseconds(), 1)
	}
	r.choice = new(vote.TokenChoice)
	r.run(ctx, untilWonOrTaken)
}

func (reader) nextMove(b vote.Ballot, s vote.Standing) vote.Move { return vote.NextReaderMove(&b, s) }

func (reader) chooseToken(r *round) vote.Step {
	choice := r.choice.(*vote.TokenChoice)
	limit := r.core.masters.Time(r.start) + transport.Tolerance.Microseconds()
	return decide(r, func(b *vote.Ballot) vote.Step { return choice.ChooseToken(b, limit) })
}

// adjustRetry pauses longer after each split, because the tokens agree only after all readers have left for a moment.
func (k reader) adjustRetry(c contest, failed *attempt, next retry) retry {
	if failed.hinderedByEntry() {
		failed.member().retireEntry()
		if c.rounds < vote.MaxContestRounds {
			return retry{wanted: true}
		}
	}
	if failed.split {
		next.wanted = c.splits < maxSplits && !c.overdue()
		next.jitter = max(c.pause(1), minMasterTimeout) << c.splits
	}
	return k.ordinary.adjustRetry(c, failed, next)
}

func (reader) adjustRound(r *round) {
	switch {
	case r.Op == transport.OpAcquire && r.Uptime:
		r.MinUptime = vote.RejoinsIn(r.settings.rejoinDelay, 0)
	case r.Op == transport.OpConfirm: // a master may have missed the acquire, and have the entry from an earlier reader
		r.TTL = r.settings.ttl
	case r.Op == transport.OpExtend || r.Op == transport.OpRepair:
		r.choice = vote.NewRenewal(r.Token, r.core.masters.Time(r.start))
	}
}

// roundEnded also follows up on masters that do not admit readers with this token: see skip.go.
func (k reader) roundEnded(r *round) {
	k.ordinary.roundEnded(r)
	switch r.Op {
	case transport.OpConfirm:
		if r.No() > 0 {
			r.claim.noteLacking(r)
		}
	case transport.OpExtend:
		r.claim.skip(r)
	case transport.OpRepair:
		r.claim.skip(r)
		r.claim.repairLater(r)
	case transport.OpSkip:
		r.claim.reopen(r)
	}
}

// wait lets a reader follow the one before it in the queue, once.
func (reader) wait(a acquisition) (*Lock, error) { return a.competeThenQueue("", true) }

// granted passes a reader's ticket on to the readers behind it.
func (reader) granted(q *queue.Queue, g *grant, ticket string) { g.queues.PassTicket(q, ticket) }

// A gate makes a reader wait like a writer if it fails again and again. The masters that it reaches then have different tokens, and agree
// only after all readers have left. A reader may stay forever, so the waiter keeps new ones out only once, for one TTL.
type gate struct {
	lockedOut bool // a look cannot tell whether the present readers admit this one, so it waits for their end
	closed    bool
	until     time.Duration // since the start of the wait; 0 if the gate was never closed
}

// refused closes or opens the gate.
func (k reader) refused(w *waiter) {
	if w.ticket == "" {
		return
	}
	g := &w.gate
	if errors.Is(w.reason, ErrHeld) || w.metReaders() { // masters that disagree on a token may name no holder
		g.lockedOut = w.metReaders() && (g.lockedOut || w.refusals >= maxReaderRefusals)
	}
	if g.lockedOut && g.until == 0 {
		g.until = w.waited() + w.settings.ttl
	}
	if closed := w.waited() < g.until; closed != g.closed {
		k.returnTicket(w)
		g.closed = closed
		w.ticket = k.drawTicket(w)
	}
	w.attemptEvery = clock.Forever
	if g.closed || g.lockedOut {
		w.attemptEvery = time.Second // a master that admits this reader may be back
	}
}

// awaitsReaders reports whether the waiter is locked out by readers that are still there. They may lack a quorum of its masters.
func (g *gate) awaitsReaders(v *view) bool {
	holder, _ := v.Holder()
	return g.lockedOut && holder == transport.SharedHolder
}

func (k reader) drawTicket(w *waiter) string {
	if w.gate.closed {
		return k.ordinary.drawTicket(w)
	}
	return transport.ReadingTicket(w.place, w.client.core.reservation()+transport.Grace, w.channel)
}

func (reader) adjustLook(w *waiter, r *round) { r.Shared = !w.gate.closed && !w.gate.lockedOut }

// returnTicket wakes the readers that the gate has kept out.
func (reader) returnTicket(w *waiter) { w.removeTicket(w.gate.closed) }

// metReaders reports whether readers had the key on a master in the last attempt.
func (w *waiter) metReaders() bool {
	return w.refusal != nil && slices.ContainsFunc(w.refusal.Masters(), func(m *MasterError) bool {
		held, ok := m.Err.(*heldError)
		return ok && held.value == transport.SharedHolder
	})
}
