package redlock

import (
	"context"

	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// ordinary is the [kind] of a lock with one holder. The other kinds embed it, and replace what differs.
type ordinary struct{}

func (ordinary) onMasters() transport.Kind { return transport.Kind{} }

// wait waits behind the other callers of this client, and then for other clients.
func (ordinary) wait(a acquisition) (*Lock, error) {
	return a.waitAt(a.enterQueue(a.settings.maxWait, queue.Caller{Exclusive: true}))
}

// granted keeps the holder at the front of the queue.
func (ordinary) granted(q *queue.Queue, g *grant, ticket string) {
	from := queue.FromQueue
	if ticket != "" {
		from = queue.FromList
	}
	g.queues.Hold(q, &g.lease, from)
}

func (ordinary) useValue(*Client, *claim) valueUser { return soleUser{} }

func (ordinary) ask(ctx context.Context, a *attempt) { a.nextRound().run(ctx, untilWonOrTaken) }

func (ordinary) nextMove(b vote.Ballot, s vote.Standing) vote.Move { return vote.NextMove(&b, s) }

func (ordinary) chooseToken(r *round) vote.Step { return decide(r, vote.ChooseToken) }

// adjustRetry sends a caller that may wait to the list of waiting clients, which has an order. For a busy lock, a contest may never settle.
func (ordinary) adjustRetry(c contest, _ *attempt, next retry) retry {
	next.wanted = next.wanted && !(c.queued && c.timeLeft() > 0)
	return next
}

func (ordinary) adjustRound(*round) {}

func (ordinary) roundEnded(r *round) {
	if r.No() > 0 {
		r.claim.roundEnded(r)
	}
}

func (ordinary) drawTicket(w *waiter) string {
	return transport.ReservingTicket(w.place, w.client.core.reservation()+transport.Grace, w.channel)
}

func (ordinary) adjustLook(*waiter, *round) {}

func (ordinary) refused(*waiter) {}

// returnTicket saves the request if a quorum has called the waiter. The release then removes the ticket from the other lists.
func (ordinary) returnTicket(w *waiter) {
	if !w.called {
		w.removeTicket(false)
	}
}
