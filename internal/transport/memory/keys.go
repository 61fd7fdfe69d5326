package memory

import (
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// This file mirrors scripts/keys.lua, the helpers for reading and writing keys. It also handles the
// read-only requests, which a real server answers without the lock script.

// A serverError is an error reply from the server. It implements redis.Error.
type serverError string

func (e serverError) Error() string { return string(e) }
func (serverError) RedisError()     {}

// success is the reply to a request that the master carried out, if there is nothing to add.
var success = reply{Status: transport.Done}

// gone is the reply for a key that does not exist.
var gone = reply{Status: transport.Gone}

// failed reports whether a reply carries an error or a status other than Done.
func failed(answer reply) bool { return answer.Err != nil || answer.Status != transport.Done }

// read returns the entry for key, or nil if the key is missing or is not a string.
func (r *request) read(key string) *entry {
	if e := r.keys.find(key, r.nowMs); e != nil && e.kind != listKind {
		return e
	}
	return nil
}

// text returns the value of key, or "" if the key is missing or is not a string.
func (r *request) text(key string) string {
	if e := r.read(key); e != nil {
		return e.String()
	}
	return ""
}

// free reports whether the lock key holds no string, meaning that the lock is neither held nor
// reserved.
func (r *request) free() bool { return r.read(r.key) == nil }

// ours reports whether the lock key holds the requesting client's value.
func (r *request) ours() bool { return r.value != "" && r.text(r.key) == r.value }

// noExpiry is what PTTL returns for a key that never expires.
const noExpiry = -1

// remaining returns the TTL of key in milliseconds, or noExpiry. The key must exist.
func (r *request) remaining(key string) int64 {
	if expires := r.read(key).expires; expires != 0 {
		return expires - r.nowMs
	}
	return noExpiry
}

// refusal returns the reply for a key that does not hold the client's value: Gone if the key is
// missing, and otherwise Held with the first line of its value. A key of another type counts as
// held if it has an expiry, and as an error if it does not.
func (r *request) refusal(key string) reply {
	e := r.keys.find(key, r.nowMs)
	switch {
	case e == nil:
		return gone
	case e.kind == listKind && e.expires > r.nowMs:
		return reply{Status: transport.Held, Holder: "data of another type"}
	case e.kind == listKind:
		return reply{Err: errWrongType}
	}
	holder, _, _ := strings.Cut(e.String(), "\n")
	return reply{Status: transport.Held, Holder: holder}
}

// set stores e and returns done. If the key holds data of another type, set leaves it untouched and
// returns a refusal instead.
func (r *request) set(e entry, done reply) reply {
	if old := r.keys.find(e.key, r.nowMs); old != nil && old.kind == listKind {
		return r.refusal(e.key)
	}
	r.keys.put(e)
	return done
}

// delete deletes key only if it holds value, and reports whether it did.
func (r *request) delete(key, value string) bool {
	if e := r.read(key); e == nil || e.String() != value {
		return false
	}
	r.keys.remove(key)
	return true
}

// replace changes a key's value and preserves its expiry.
func (r *request) replace(key, value string) {
	r.keys.put(entry{key: key, text: value, expires: r.read(key).expires})
}

// look answers a [transport.LookRequest] with the value and TTL of key.
func (r *request) look(key string) reply {
	seen := reply{Status: transport.Done, Quiet: clock.Forever, Time: r.now}
	e := r.keys.find(key, r.nowMs)
	if e == nil {
		return reply{Status: transport.Gone, Time: r.now}
	}
	if e.expires != 0 {
		seen.Quiet = time.Duration(e.expires-r.nowMs) * time.Millisecond
	}
	if e.kind == listKind {
		seen.Err = errWrongType
	} else {
		seen.Holder = e.String()
	}
	return seen
}

// lastSlot answers a [transport.LastSlotRequest] with the highest slot that has a lock key or a
// counter.
func (r *request) lastSlot(slots int) reply {
	for slot := slots - 1; slot > 0; slot-- {
		key := transport.SlotKey(r.Name, slot)
		if r.read(key) != nil || r.read(transport.CounterKey(key)) != nil {
			return reply{Status: transport.Done, Token: transport.Token(slot), Time: r.now}
		}
	}
	return reply{Status: transport.Done, Time: r.now}
}
