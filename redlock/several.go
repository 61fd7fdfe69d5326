package redlock

import (
	"cmp"
	"errors"

	"github.com/quorumlock/quorumlock/redlock/internal/queue"
)

// competeThenQueue enters the queue only after a refusal. With follows, the caller may get the ticket of the caller before it.
func (a *acquisition) competeThenQueue(ticket string, follows bool) (*Lock, error) {
	l, err := a.compete(ticket)
	if err != nil && ticket != "" { // its rollback has woken no client, and it may never look at the lock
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

// endsWith reports whether the result of a contest is that of the call.
func (a *acquisition) endsWith(err error) bool {
	return err == nil || a.endedByContext(err) || errors.Is(err, ErrClosed) || a.timeLeft() <= 0
}

// after returns the place of a caller whose last contest has failed with err. That is nil if the caller has only waited.
func after(at queue.Place, err error) queue.Place {
	at.Reason = cmp.Or(err, at.Reason)
	at.Taken = errors.Is(at.Reason, ErrHeld)
	return at
}
