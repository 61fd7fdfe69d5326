package memory

import (
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// This file mirrors scripts/batch.lua, decode.lua and run.lua: it decodes a request and dispatches
// it by lock kind. The fast path in plain.lua does not affect results, so the model omits it.

// A reply is a master's answer.
type reply = transport.Reply

// A request is a [transport.Request] that a store is executing. Its fields correspond to those
// listed in scripts/batch.lua, and its methods to the script's functions for an ordinary lock.
type request struct {
	*transport.Request

	// keys is the store that the request runs against.
	keys *Store

	// now is the master's time in microseconds, and nowMs is the same time in milliseconds.
	now, nowMs int64

	// key and counterKey are the keys of the lock, or of one of its slots.
	key, counterKey string

	// value identifies the client as the holder of the lock key. It is empty for wait and leave.
	value string

	// ticket is the client's place in line, or "" if it has none.
	ticket string

	// wake tells the master to wake the first waiter if the lock is released or already free.
	wake bool
}

// Run executes one request as the script would and returns the master's reply.
func (s *Store) Run(r *transport.Request, now time.Time) transport.Reply {
	decoded := s.decode(r, now)
	answer := decoded.run()
	if r.WantsTime() && answer.Err == nil {
		answer.Time = now.UnixMicro()
	}
	if r.Uptime && answer.Err == nil {
		answer.Uptime = decoded.uptime()
	}
	if r.Report && answer.Err == nil {
		report := s.Info
		report.Uptime, report.HasUptime = decoded.uptime(), true
		if s.report == nil || *s.report != report {
			s.report = new(report)
		}
		answer.Report = s.report
	}
	return answer
}

// uptime returns the server's uptime as Redis reports it. The result can be up to a second too
// high, because Redis subtracts timestamps truncated to whole seconds.
func (r *request) uptime() time.Duration {
	return time.Duration(max(r.nowMs/1000-r.keys.Started.Unix(), 0)) * time.Second
}

// decode prepares a request for execution on s. Wait and leave requests carry their ticket in the
// Value field.
func (s *Store) decode(from *transport.Request, now time.Time) request {
	r := request{Request: from, keys: s, now: now.UnixMicro(), nowMs: now.UnixMilli()}
	r.key, r.value, r.ticket = from.Name, from.Value, from.Ticket
	r.wake = from.Wake || from.Keep > 0
	if r.waits() {
		r.value, r.ticket = "", from.Value
	} else if r.Op != transport.OpRelease {
		r.counterKey = from.Counter()
	}
	return r
}

// waits reports whether the request operates on the wait list.
func (r *request) waits() bool { return r.Op == transport.OpWait || r.Op == transport.OpLeave }

// run dispatches the request by lock kind. Wait and leave requests first drop an overdue
// reservation; for locks with slots, that happens in slots.go.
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
	case r.Op == transport.OpRecord:
		return r.record()
	case r.Slots > 0:
		return execute(r.Op, slots{r})
	case r.Op == transport.OpSkip:
		return readers{r}.skip()
	case r.Shared || r.waits() && readers{r}.isShared():
		return execute(r.Op, readers{r})
	}
	return execute(r.Op, r)
}

// operations is implemented once for each lock kind: ordinary locks, slots and readers.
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

// execute calls the method of kind that implements op.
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
