package memory

import (
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// MaxCounter is above every counter. From this number on, a Lua number loses digits.
const MaxCounter = 1 << 53

// ErrCounter is the error for a counter whose key has other data.
var ErrCounter error = serverError("ERR the fence counter is not a whole number below 2^53")

// A serverError is a redis.Error.
type serverError string

func (e serverError) Error() string { return string(e) }
func (serverError) RedisError()     {}

// Run carries out one request as scripts/batch.lua does.
func (s *Store) Run(r *transport.Request, now time.Time) transport.Reply {
	ms := now.UnixMilli()
	var reply transport.Reply
	switch {
	case r.Slots > 0:
		if reply = s.runSlots(r, now); r.AnySlot {
			reply.Holder, _, _ = strings.Cut(reply.Holder, "\t")
		}
	case r.Shared || r.Op >= transport.OpWait && s.hasReaders(r.Name, ms):
		reply = s.runShared(r, now)
	case r.Op == transport.OpWait:
		reply = s.wait(r.Name, r.Name, r.Value, ms)
	case r.Op == transport.OpRelease || r.Op == transport.OpLeave:
		reply = s.release(r, r.Name, ms)
	case r.Strict:
		reply = s.lockStrictly(r, now)
	default:
		reply = s.lock(r, now, s.formerCounter(r.Name, ms))
	}
	if r.Op == transport.OpAcquire && reply.Err == nil {
		reply.Time = now.UnixMicro()
	}
	if r.Uptime && reply.Err == nil {
		// Redis also subtracts times in whole seconds, so the uptime is up to one second too long.
		reply.Uptime = time.Duration(max(now.Unix()-s.Started.Unix(), 0)) * time.Second
	}
	return reply
}

// refusal returns the reply for a key that does not have the client's value.
func refusal(lock *entry, now int64) transport.Reply {
	switch {
	case lock == nil:
		return transport.Reply{Status: transport.Gone}
	case lock.kind == aList && lock.expires > now:
		return transport.Reply{Status: transport.Held, Holder: "data of another type"}
	case lock.kind == aList:
		return transport.Reply{Err: errWrongType}
	}
	holder, _, _ := strings.Cut(lock.String(), "\n")
	return transport.Reply{Status: transport.Held, Holder: holder}
}

// release carries out release and leave.
func (s *Store) release(r *transport.Request, key string, ms int64) (reply transport.Reply) {
	lock, ticket, leaves := s.find(key, ms), r.Ticket, r.Op == transport.OpLeave
	if leaves {
		ticket = r.Value
	}
	held := lock != nil && lock.kind != aList
	holds := held && !leaves && lock.is(r.Value)
	ends := holds || ticket != "" && heir(lock) == ticket && (r.Wake || !leaves)
	switch {
	case holds || leaves || held && r.Keep > 0 && lock.is(r.Value+transport.KeptSuffix):
	case ends:
		reply = refusal(nil, ms)
	default:
		reply = refusal(lock, ms)
	}
	if holds && r.Keep > 0 {
		s.keep(*lock, r, ms)
	} else if ends {
		s.remove(key)
	}
	woken := s.finish(r, key, ticket, ends || leaves && !held, ms)
	if reply.Status == transport.Done {
		reply.Token = woken
	}
	return reply
}

// lock carries out acquire, confirm, extend and repair. The counter is at least floor.
func (s *Store) lock(r *transport.Request, now time.Time, floor transport.Token) transport.Reply {
	ms := now.UnixMilli()
	lock := s.find(r.Name, ms)
	if heir := heir(lock); heir != "" && (r.Op != transport.OpAcquire || r.Ticket != "" && r.Ticket <= heir) {
		lock = nil
	}
	held := lock != nil && lock.kind != aList
	ours := held && lock.is(r.Value)
	creates := r.Op == transport.OpAcquire || r.Op == transport.OpRepair
	if !ours && (held || !creates) {
		return refusal(lock, ms)
	}

	n, err := s.counter(r.Counter(), ms)
	if err != nil {
		return transport.Reply{Err: err}
	}
	switch n = max(n, floor); r.Op {
	case transport.OpAcquire:
		if ours {
			return transport.Reply{Token: n}
		}
		n = nextCounter(n, r.Token, now)
	case transport.OpConfirm:
		if n > r.Token {
			return transport.Reply{Status: transport.Ahead, Token: n}
		}
		n = r.Token
	case transport.OpExtend:
		s.prolong(r.Name, r.TTL, ms)
		n = max(n, r.Token)
	case transport.OpRepair:
		n = max(n, r.Token)
	}
	if refused, ok := s.count(r, n, now); !ok {
		return refused
	}
	if creates && !ours {
		if lock != nil && !held {
			return refusal(lock, ms)
		}
		s.put(entry{key: r.Name, text: r.Value, expires: expiry(ms, r.TTL.Milliseconds())})
	}
	return transport.Reply{Token: n}
}

// nextCounter returns the counter after an acquire. The master's time replaces a proposal that is far from it.
func nextCounter(n, proposal transport.Token, now time.Time) transport.Token {
	if proposal > 0 && max(proposal-now.UnixMicro(), now.UnixMicro()-proposal) > transport.Tolerance.Microseconds() {
		proposal = now.UnixMicro()
	}
	return max(n+1, proposal)
}

// count sets the counter of a lock. If it is ahead of the clock, its retention begins later.
func (s *Store) count(r *transport.Request, n transport.Token, now time.Time) (refused transport.Reply, ok bool) {
	key, ms := r.Counter(), now.UnixMilli()
	if n >= MaxCounter {
		return transport.Reply{Err: ErrCounter}, false
	}
	if s.hasOtherType(key, ms) {
		return refusal(s.find(key, ms), ms), false
	}
	life := r.Retention.Milliseconds()
	if ahead := n - now.UnixMicro() - transport.Tolerance.Microseconds(); ahead > 0 && life > 0 {
		life += (ahead + 999) / 1000
	}
	s.setCounter(key, n, life, ms)
	return refused, true
}

// keep gives the key of a released lock a value that no request matches. The key expires after r.Keep, but never later than before.
func (s *Store) keep(lock entry, r *transport.Request, now int64) {
	if lock.expires == now { // PEXPIRE 0 deletes it
		s.remove(lock.key)
		return
	}
	expires := expiry(now, r.Keep.Milliseconds())
	if lock.expires != 0 {
		expires = min(expires, lock.expires)
	}
	s.put(entry{key: lock.key, text: r.Value + transport.KeptSuffix, expires: expires})
}

// prolong makes a key expire after ttl, but never earlier than before.
func (s *Store) prolong(key string, ttl time.Duration, now int64) {
	if e := s.find(key, now); e != nil {
		longer := *e
		longer.expires = max(e.expires, expiry(now, ttl.Milliseconds()))
		s.put(longer)
	}
}

// counter returns the value of a counter. It returns 0 if the key is missing or is a list, as the script does. count refuses a list.
func (s *Store) counter(key string, now int64) (transport.Token, error) {
	e := s.find(key, now)
	switch {
	case e == nil || e.kind == aList:
		return 0, nil
	case e.kind == aNumber && 0 <= e.number && e.number < MaxCounter:
		return e.number, nil
	}
	n, err := strconv.ParseUint(e.String(), 10, 64)
	if err != nil || n >= MaxCounter {
		return 0, ErrCounter
	}
	return transport.Token(n), nil
}

// Counter returns the counter of a lock.
func (s *Store) Counter(lock string, now time.Time) (transport.Token, error) {
	return s.counter(transport.CounterKey(lock), now.UnixMilli())
}

// setCounter sets a counter. It never makes the counter expire earlier. So if clients have different retentions, the longest counts.
func (s *Store) setCounter(key string, n transport.Token, life, now int64) {
	next := entry{key: key, kind: aNumber, number: n, expires: expiry(now, life)}
	if old := s.find(key, now); old != nil {
		if next.expires != 0 {
			next.expires = max(next.expires, old.expires)
		}
		if old.expires == 0 {
			next.expires = 0
		}
	}
	next.zero = next.expires == 0 || next.expires > now+(24*time.Hour).Milliseconds()
	s.put(next)
}
