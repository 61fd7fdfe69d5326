package redlock

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// several has what slots and readers have in common: callers of one client can hold the lock together. So a holder does not stay at the
// front of the queue, and the client takes no turns.
type several struct{ ordinary }

func (several) adviseKeys(name string) string {
	prefix := strings.TrimSuffix(transport.CounterKey(name), transport.CounterSuffix) + ":"
	return fmt.Sprintf("it needs the key %q and all keys that begin with %q", name, prefix)
}

func (several) try(a acquisition) (*Lock, error) { return a.compete("") }

// competeThenQueue enters the queue only after a refusal. With follows, the caller may get the ticket of the caller before it.
func (a *acquisition) competeThenQueue(ticket string, follows bool) (*Lock, error) {
	l, err := a.compete(ticket)
	if err != nil && ticket != "" { // its rollback has woken no client, and it may never look at the lock
		a.client.core.leave(a.name, "", true, a.settings)
	}
	if a.endsWith(err) {
		return l, err
	}
	at := a.client.queues.enter(a.ctx, a.name, a.timeLeft(), caller{since: a.start, settings: a.settings, follows: follows})
	if at.ticket != "" {
		return a.competeThenQueue(at.ticket, false)
	}
	return a.waitAt(at.after(err))
}

// endsWith reports whether the result of a contest is that of the call.
func (a *acquisition) endsWith(err error) bool {
	return err == nil || a.endedByContext(err) || errors.Is(err, ErrClosed) || a.timeLeft() <= 0
}

// after returns the place of a caller whose last contest has failed with err. That is nil if the caller has only waited.
func (at place) after(err error) place {
	at.reason = cmp.Or(err, at.reason)
	at.taken = errors.Is(at.reason, ErrHeld)
	return at
}

// repairsAtOnce is true because a stray key would mislead the next clients.
func (several) repairsAtOnce() bool { return true }

func (several) yield(*waiter) {}

func (several) needsTicket(*waiter) bool { return true }
