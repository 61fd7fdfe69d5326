package redlock

import (
	"context"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A reader is a caller with [WithShared], and a writer is an ordinary caller. While readers hold a
// lock, its key has a list of their entries, and one token for the whole list. So a writer finds the
// key taken, and a new reader gets the token of the readers that are already there.
// docs/design/proofs/readers.md has the protocol and its proof.
//
// This file has the steps in which a reader differs from a writer when it asks for the lock. Three
// more files each add one mechanism:
//
//	readers_entry.go     The readers of one client share an entry, so that the list stays short.
//	readers_priority.go  A reader that fails again and again waits like a writer.
//	readers_skip.go      The holders reopen a master that no longer admits new readers.

// maxSplits is how many attempts a reader makes in one contest while the masters admit it, but
// disagree on its token. The limit is needed because the disagreement may last for as long as
// another reader holds the lock.
const maxSplits = 8

// reader is the [kind] of a lock with [WithShared].
type reader struct{ ordinary }

func (reader) onMasters() transport.Kind { return transport.Kind{Shared: true} }

// wait asks for the lock at once, because the other callers of this client may be readers too. The
// caller enters the queue only after a refusal.
func (reader) wait(a acquisition) (*Lock, error) { return a.competeThenQueue("") }

// competeThenQueue asks for the lock as a reader, and waits in the client's queue if it is refused.
//
// When a reader with a ticket gets the lock, it passes the ticket on to the readers directly behind
// it in the queue. Each of them calls competeThenQueue again with that ticket, so that they all get
// the lock together. A reader takes such a ticket only once: after another refusal, it waits until
// it is at the front of the queue.
func (a *acquisition) competeThenQueue(ticket string) (*Lock, error) {
	hasTicket := ticket != ""
	l, err := a.compete(ticket)
	if err != nil && hasTicket {
		// The rollback of a caller with a ticket wakes no client, and this caller may never poll the
		// lock. So it asks for the handover here.
		a.client.core.handOver(a.name, a.settings)
	}
	if a.isFinal(err) {
		return l, err
	}
	at := a.enterQueue(a.timeLeft(), queue.Caller{Follows: !hasTicket, Failure: err})
	if at.Ticket != "" {
		l, err := a.competeThenQueue(at.Ticket)
		return l, a.withReason(err, at.Reason)
	}
	return a.waitInLineIfHeld(at)
}

// granted takes a reader that has the lock out of the queue, and passes its ticket on to the readers
// directly behind it.
func (reader) granted(q *queue.Queue, g *grant, ticket string) { g.queues.PassTicket(q, ticket) }

// ask runs one round that asks the masters to admit the reader.
//
// The reader proposes the masters' time in whole seconds as its token. So two readers that start in
// the same second propose the same token, and it does not matter which of them reaches a master
// first. A reader with writer priority keeps other readers out, so it proposes the exact time.
func (reader) ask(ctx context.Context, a *attempt) {
	r := a.nextRound()
	a.readerRef().beginRound(r)
	if !hasWriterPriority(r.Ticket) {
		r.Token = wholeSeconds(r.Token)
	}
	r.choice = new(vote.TokenChoice)
	r.run(ctx, untilWonOrTaken)
}

// wholeSeconds rounds a proposed token, which is a time in microseconds, down to a whole second. It
// never returns 0, because that would propose no token.
func wholeSeconds(proposal Token) Token { return max(proposal-proposal%time.Second.Microseconds(), 1) }

func (reader) nextMove(b vote.Ballot, s vote.Standing) vote.Move { return vote.NextReaderMove(&b, s) }

// chooseToken decides which token the reader accepts or must confirm. It avoids a token from the
// future, which would come from a master whose clock is wrong.
func (reader) chooseToken(r *round) vote.Step {
	choice := r.choice.(*vote.TokenChoice)
	future := r.core.masters.Time(r.start) + transport.Tolerance.Microseconds()
	return decide(r, func(b *vote.Ballot) vote.Step { return choice.ChooseToken(b, future) })
}

// adjustRetry gives a reader two more reasons for another attempt.
//
// If the attempt has failed because of the entry that it shares with other readers of this client,
// the reader tries again with a new entry.
//
// If the masters have disagreed on the token, the reader tries again after a pause that doubles
// each time. The masters will agree only after all readers have left for a moment.
func (reader) adjustRetry(c contest, failed *attempt, next retry) retry {
	if failed.hinderedByEntry() {
		failed.readerRef().retireEntry()
		if c.rounds < vote.MaxContestRounds {
			return retry{wanted: true, localCause: true}
		}
	}
	if failed.split {
		next.wanted = c.splits < maxSplits && !c.overdue()
		next.jitter = max(c.pause(1), minMasterTimeout) << c.splits
	}
	return next
}

// adjustRound adds to a request what only a reader needs.
func (reader) adjustRound(r *round) {
	switch r.Op {
	case transport.OpAcquire:
		// A master must refuse readers during its rejoin delay. It may have lost its counter, and
		// attempts that overlap would keep a low token alive until the master votes again.
		if r.Uptime {
			r.MinUptime = vote.RejoinsIn(r.settings.rejoinDelay, 0)
		}
	case transport.OpConfirm:
		// A confirmation must prolong the entry. A master may have missed this reader's acquire, and
		// have the entry only from an earlier reader of this client.
		r.TTL = r.settings.ttl
	case transport.OpExtend, transport.OpRepair:
		// The replies show which masters are closed to new readers, see readers_skip.go.
		r.choice = vote.NewRenewal(r.Token, r.core.masters.Time(r.start))
	}
}

// roundEnded plans repairs and repeated releases after a reader's round, as for an ordinary lock.
// It also repairs the masters that have not confirmed the reader's token, and reopens those that no
// longer admit new readers (readers_skip.go).
func (k reader) roundEnded(r *round) {
	k.ordinary.roundEnded(r)
	switch r.Op {
	case transport.OpConfirm:
		if r.No() > 0 {
			r.claim.noteLacking(r)
		}
	case transport.OpExtend:
		r.claim.skipIfClosed(r)
	case transport.OpRepair:
		r.claim.skipIfClosed(r)
		r.claim.repairLater(r)
	case transport.OpSkip:
		r.claim.reopen(r)
	}
}
