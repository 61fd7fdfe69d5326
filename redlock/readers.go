package redlock

import (
	"context"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

const (
	// maxSplits is how often a reader tries while the masters have different tokens. That may last as long as another reader stays.
	maxSplits = 8

	// maxReaderRefusals is how often a reader fails in a row before it takes writer priority.
	maxReaderRefusals = 4
)

// reader is the [kind] of a lock with [WithShared]. A writer has an ordinary lock.
type reader struct{ ordinary }

func (reader) onMasters() transport.Kind { return transport.Kind{Shared: true} }

// ask proposes whole seconds. So the masters agree even if another reader comes first to each of them.
func (reader) ask(ctx context.Context, a *attempt) {
	r := a.nextRound()
	a.readerRef().beginRound(r)
	comesAlone := r.Ticket != "" && !transport.Reads(r.Ticket) // it has writer priority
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
func (reader) adjustRetry(c contest, failed *attempt, next retry) retry {
	if failed.hinderedByEntry() {
		failed.readerRef().retireEntry()
		if c.rounds < vote.MaxContestRounds {
			return retry{wanted: true, ownCause: true}
		}
	}
	if failed.split {
		next.wanted = c.splits < maxSplits && !c.overdue()
		next.jitter = max(c.pause(1), minMasterTimeout) << c.splits
	}
	return next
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

// roundEnded also follows up on masters that do not admit readers with this token: see [claim.skip].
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

// competeThenQueue enters the queue only after a refusal. With follows, the caller may get the ticket of the caller before it.
func (a *acquisition) competeThenQueue(ticket string, follows bool) (*Lock, error) {
	l, err := a.compete(ticket)
	if err != nil && ticket != "" { // its rollback has woken no client, and it may never poll the lock
		a.client.core.leave(a.name, "", true, a.settings)
	}
	if a.endsWith(err) {
		return l, err
	}
	at := a.enterQueue(a.timeLeft(), queue.Caller{Follows: follows})
	if at.Ticket != "" {
		return a.competeThenQueue(at.Ticket, false)
	}
	return a.waitAt(after(at, err))
}
