package memory

import (
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// This file follows scripts/keys.lua. It has the functions with which the operations read and write
// keys. It also answers the requests that only read, for which a real server needs no script.

// A serverError is an error with which the server has answered. It implements redis.Error.
type serverError string

func (e serverError) Error() string { return string(e) }
func (serverError) RedisError()     {}

// gone is the reply for a key that does not exist.
var gone = reply{Status: transport.Gone}

// failed reports whether a reply is anything other than "done".
func failed(answer reply) bool { return answer.Err != nil || answer.Status != transport.Done }

// read returns the entry of a key, or nil if the key is missing or has data of another type.
func (r *request) read(key string) *entry {
	if e := r.keys.find(key, r.nowMs); e != nil && e.kind != listKind {
		return e
	}
	return nil
}

// text returns the text of a key, or "" if the key is missing or has data of another type.
func (r *request) text(key string) string {
	if e := r.read(key); e != nil {
		return e.String()
	}
	return ""
}

// free reports whether the lock's key has no text, so that neither a holder nor a reservation has it.
func (r *request) free() bool { return r.read(r.key) == nil }

// ours reports whether the lock's key has the value of the client that has sent the request.
func (r *request) ours() bool { return r.value != "" && r.text(r.key) == r.value }

// noExpiry is what PTTL returns for a key that never expires.
const noExpiry = -1

// remaining returns in how many milliseconds a key expires, or noExpiry. The key must exist.
func (r *request) remaining(key string) int64 {
	if expires := r.read(key).expires; expires != 0 {
		return expires - r.nowMs
	}
	return noExpiry
}

// refusal returns the reply for a key that does not have the client's value: "gone" if the key is
// missing, and otherwise "held" with the first line of its text. Data of another type counts as a
// holder if it expires, and as an error if it does not.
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

// set writes a key, and returns its argument done. If the key has data of another type, set leaves
// the key alone and returns a refusal.
func (r *request) set(e entry, done reply) reply {
	if old := r.keys.find(e.key, r.nowMs); old != nil && old.kind == listKind {
		return r.refusal(e.key)
	}
	r.keys.put(e)
	return done
}

// delete deletes a key if the key has this value, and reports whether it has deleted the key.
func (r *request) delete(key, value string) bool {
	if e := r.read(key); e == nil || e.String() != value {
		return false
	}
	r.keys.remove(key)
	return true
}

// replace changes the text of a key, and keeps its expiry.
func (r *request) replace(key, value string) {
	r.keys.put(entry{key: key, text: value, expires: r.read(key).expires})
}

// look returns the text of a key and the rest of its life, as the reply to a [transport.LookRequest].
func (r *request) look(key string) reply {
	seen := reply{Quiet: clock.Forever, Time: r.now}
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

// lastSlot returns the highest slot that has a key or a counter, as the reply to a
// [transport.LastSlotRequest].
func (r *request) lastSlot(slots int) reply {
	for slot := slots - 1; slot > 0; slot-- {
		if key := transport.SlotKey(r.Name, slot); r.read(key) != nil || r.read(transport.CounterKey(key)) != nil {
			return reply{Token: transport.Token(slot), Time: r.now}
		}
	}
	return reply{Time: r.now}
}
