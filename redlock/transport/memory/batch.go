package memory

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// This file follows scripts/batch.lua, decode.lua and run.lua. It reads a request, and hands it to
// the operation for its kind of lock. The shortcuts of plain.lua change no result, so the model has
// none.

type reply = transport.Reply

// A request is a [transport.Request] while a store carries it out. It has the fields that
// scripts/batch.lua lists, and its methods are the script's functions for an ordinary lock.
type request struct {
	*transport.Request

	// keys is the store that carries the request out.
	keys *Store

	// now is the master's time in microseconds, and nowMs is the same time in milliseconds.
	now, nowMs int64

	// key and counterKey are the keys of the lock, or of one of its slots.
	key, counterKey string

	// value is what the lock's key has while this client holds it. It is "" for wait and leave.
	value string

	// ticket is the client's place among the waiting clients, or "".
	ticket string

	// wake is true if the master must wake the first waiter when the lock ends or is free.
	wake bool

	// floor is the smallest counter that this master has in strict mode, and otherwise 0.
	floor transport.Token
}

// Run carries out one request as the script does, and returns the master's reply.
func (s *Store) Run(r *transport.Request, now time.Time) transport.Reply {
	decoded := s.decode(r, now)
	answer := decoded.run()
	if r.WantsTime() && answer.Err == nil {
		answer.Time = now.UnixMicro()
	}
	if r.Uptime && answer.Err == nil {
		answer.Uptime = decoded.uptime()
	}
	return answer
}

// uptime returns how long the server has been running, as Redis reports it. That is up to one second
// too long, because Redis subtracts two times in whole seconds.
func (r *request) uptime() time.Duration {
	return time.Duration(max(r.nowMs/1000-r.keys.Started.Unix(), 0)) * time.Second
}

// decode prepares a request for this store. A request to wait or to leave has its ticket in the
// place of the value.
func (s *Store) decode(from *transport.Request, now time.Time) request {
	r := request{Request: from, keys: s, now: now.UnixMicro(), nowMs: now.UnixMilli()}
	r.key, r.value, r.ticket, r.wake = from.Name, from.Value, from.Ticket, from.Wake || from.Keep > 0
	if r.waits() {
		r.value, r.ticket = "", from.Value
	} else if r.Op != transport.OpRelease {
		r.counterKey = from.Counter()
	}
	return r
}

// waits reports whether the request is about the list of waiting clients.
func (r *request) waits() bool { return r.Op == transport.OpWait || r.Op == transport.OpLeave }

// run hands the request to the operation for its kind of lock. A request about the list of waiting
// clients first ends a reservation that is overdue. For slots, slots.go does that.
func (r *request) run() reply {
	if r.Slots == 0 && r.waits() {
		if refusal, found := r.futureTicket(); found {
			return refusal
		}
		r.dropOverdue()
	}
	switch {
	case r.Op == transport.OpLook && r.Token > 0:
		return r.lastSlot(int(r.Token))
	case r.Op == transport.OpLook:
		return r.look(r.Value)
	case r.Slots > 0:
		return execute(r.Op, slots{r})
	case r.Op == transport.OpSkip:
		return readers{r}.skip()
	case r.Shared || r.waits() && readers{r}.isShared():
		return execute(r.Op, readers{r})
	case r.Strict && r.counterKey != "":
		return r.runStrict()
	}
	return execute(r.Op, r)
}

// operations has the operations that an ordinary lock, slots and readers each implement in their own
// way.
type operations interface {
	acquire() reply
	confirm() reply
	extend() reply
	repair() reply
	release() reply
	revoke() reply
	wait() reply
	leave() reply
}

// execute calls the method of a kind of lock that belongs to op.
func execute(op transport.Op, kind operations) reply {
	return [...]func(operations) reply{
		transport.OpAcquire: operations.acquire,
		transport.OpConfirm: operations.confirm,
		transport.OpExtend:  operations.extend,
		transport.OpRepair:  operations.repair,
		transport.OpRelease: operations.release,
		transport.OpRevoke:  operations.revoke,
		transport.OpWait:    operations.wait,
		transport.OpLeave:   operations.leave,
	}[op](kind)
}
