package memory

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

type reply = transport.Reply

// A request has the fields that scripts/batch.lua lists. Its methods are the functions of the script for ordinary locks.
type request struct {
	*transport.Request
	keys       *Store
	now, nowMs int64 // in microseconds and in milliseconds

	key, counterKey string
	value, ticket   string
	wake            bool
	floor           transport.Token
}

// Run carries out one request as the script does.
func (s *Store) Run(r *transport.Request, now time.Time) transport.Reply {
	decoded := s.decode(r, now)
	answer := decoded.run()
	if r.Op == transport.OpAcquire && answer.Err == nil {
		answer.Time = now.UnixMicro()
	}
	if r.Uptime && answer.Err == nil {
		answer.Uptime = decoded.uptime()
	}
	return answer
}

// uptime is up to one second too long, because Redis also subtracts times in whole seconds.
func (r *request) uptime() time.Duration {
	return time.Duration(max(r.nowMs/1000-r.keys.Started.Unix(), 0)) * time.Second
}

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

func (r *request) waits() bool { return r.Op == transport.OpWait || r.Op == transport.OpLeave }

func (r *request) run() reply {
	if r.Slots == 0 && r.waits() {
		if refusal, found := r.fromTheFuture(); found {
			return refusal
		}
		r.skipAbsent()
	}
	switch {
	case r.Op == transport.OpLook && r.Token > 0:
		return r.lastSlot(int(r.Token))
	case r.Op == transport.OpLook:
		return r.look(r.Value)
	case r.Slots > 0:
		return carryOut(r.Op, slots{r})
	case r.Op == transport.OpSkip:
		return readers{r}.skip()
	case r.Shared || r.waits() && readers{r}.hold():
		return carryOut(r.Op, readers{r})
	case r.Strict && r.counterKey != "":
		return r.strictly()
	}
	return carryOut(r.Op, r)
}

// operations is what each kind of lock implements.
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

func carryOut(op transport.Op, kind operations) reply {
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
