package redlock

import (
	"context"
	"fmt"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// ordinary is the [kind] of a lock with one holder. The other kinds embed it, and replace what differs.
type ordinary struct{}

func (ordinary) onMasters() transport.Kind { return transport.Kind{} }

func (ordinary) covers(kind) bool { return true }

func (ordinary) moreKeys(string) []string { return nil }

func (ordinary) adviseKeys(name string) string {
	counter, waiters := transport.CounterKey(name), transport.WaitersKey(name)
	return fmt.Sprintf("it needs the keys %q, %q and %q; grant them with ACL SETUSER <user> %s, or use another name",
		name, counter, waiters, transport.KeyRules(name, counter, waiters))
}

// try asks for the lock without a place in the queue.
func (ordinary) try(a acquisition) (*Lock, error) {
	l, err := a.compete("")
	if err == nil {
		a.client.queues.adopt(&l.grant.lease, a.start)
	}
	return l, err
}

// wait waits behind the other callers of this client, and then for other clients.
func (ordinary) wait(a acquisition) (*Lock, error) {
	return a.waitAt(a.client.queues.enter(a.ctx, a.name, a.settings.maxWait, caller{since: a.start, settings: a.settings, exclusive: true}))
}

// granted keeps the holder at the front of the queue.
func (ordinary) granted(q *queue, g *grant, ticket string) {
	from := fromQueue
	if ticket != "" {
		from = fromList
	}
	g.queues.hold(q, &g.lease, from)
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

func (ordinary) repairsAtOnce() bool { return false }

// yield gives the next client the time to take the lock, if this one cannot rely on messages.
func (ordinary) yield(w *waiter) {
	if !w.client.subscriptions.connected() {
		w.settings.clock.Sleep(w.ctx, minShortGap)
	}
}

// needsTicket reports whether masters can wake the waiter, or must keep new readers from passing it.
func (ordinary) needsTicket(w *waiter) bool {
	return len(w.client.subscriptions.masters) > 0 || w.metReaders()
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
