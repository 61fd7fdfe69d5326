// Package memory is plumbing of package redlock: it models the keys of one Redis master, for
// simulations and tests. It can carry out the requests of the script in package transport, and the
// few Redis commands that simple locks use. It follows the script's files and functions, mostly
// under the same names. Begin with batch.go, which hands each request to its operation, and with
// lock.go.
//
// A test sends the same requests to the model and to a real server, and compares their replies,
// messages, keys and lifetimes.
package memory

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A Store has the keys of one master. Its methods take the time on the master's wall clock, which
// decides when keys expire. Only one goroutine at a time may call them. The zero value is empty.
type Store struct {
	// Started is when the server started, by its wall clock.
	Started time.Time

	// Publish sends a message, and reports whether a client has subscribed to the channel. If
	// Publish is nil, no client receives messages.
	Publish func(channel, message string) bool

	// keys is not a map, because a search is faster for a few keys.
	keys []entry

	// undo has the changes that [Store.Revert] can take back.
	undo undoLog
}

// An entry is a key with its value.
type entry struct {
	key  string
	kind kind

	// text is the value of a key of the kind textKind.
	text string

	// number is the value of a key of the kind numberKind, or the length of listKind.
	number int64

	// zero is true if the text of the number begins with a zero. That marks a counter that lives
	// very long or forever, see setCounter.
	leadingZero bool

	// expires is the last millisecond in which the key exists, in Unix time. It is 0 if the key
	// never expires.
	expires int64
}

// A kind says how an entry stores its value. To Redis, a number is text too, but the model saves the
// conversion.
type kind uint8

const (
	textKind kind = iota
	numberKind
	listKind // a type that locks do not use, so their commands fail on it
)

// Serve implements [transport.Master.Serve] for a model of a master. It calls execute for each
// request in the queue, and returns when the queue is empty.
func Serve(q transport.Queue, execute func(*transport.Request) transport.Reply) {
	for {
		batch, _ := q.Take()
		if batch == nil {
			return
		}
		for i := range batch {
			batch[i].Reply = execute(batch[i].Request)
		}
		q.Settle()
	}
}

// Get returns the text of a key, and the time until the key expires, or 0 if it never does. ok is
// false if the key is missing or has data of another type.
func (s *Store) Get(key string, now time.Time) (text string, life time.Duration, ok bool) {
	e := s.find(key, now.UnixMilli())
	if e == nil || e.kind == listKind {
		return "", 0, false
	}
	if e.expires != 0 {
		life = time.Duration(e.expires-now.UnixMilli()) * time.Millisecond
	}
	return e.String(), life, true
}

// Len returns the number of keys. An expired key counts until a request or a command looks for it.
func (s *Store) Len() int { return len(s.keys) }

// Clear deletes every key, and empties the log of [Store.Revert].
func (s *Store) Clear() {
	clear(s.keys)
	s.keys = s.keys[:0]
	s.undo.changes = s.undo.changes[:0]
}

// Evict deletes every key that has an expiry. A server with a volatile eviction policy may do this
// if its memory is full.
func (s *Store) Evict() {
	s.keys = slices.DeleteFunc(s.keys, func(e entry) bool { return e.expires != 0 })
}

// find returns the entry of a key, or nil if the key is missing. It deletes a key that has expired.
// The pointer is valid only until the next change of the store.
func (s *Store) find(key string, now int64) *entry {
	for i := range s.keys {
		if e := &s.keys[i]; e.key == key {
			if e.expires != 0 && now > e.expires {
				s.delete(i)
				return nil
			}
			return e
		}
	}
	return nil
}

// put adds or replaces a key, and logs the change.
func (s *Store) put(e entry) {
	for i := range s.keys {
		if s.keys[i].key == e.key {
			s.undo.record(s.keys[i], true)
			s.keys[i] = e
			return
		}
	}
	s.undo.record(entry{key: e.key}, false)
	s.keys = append(s.keys, e)
}

// remove deletes a key if it exists, and logs the change.
func (s *Store) remove(key string) {
	for i := range s.keys {
		if s.keys[i].key == key {
			s.undo.record(s.keys[i], true)
			s.delete(i)
			return
		}
	}
}

// delete deletes the entry at an index, and does not log that.
func (s *Store) delete(i int) {
	last := len(s.keys) - 1
	s.keys[i] = s.keys[last]
	s.keys[last] = entry{}
	s.keys = s.keys[:last]
}

// expiry returns the value of entry.expires for a key that lives for so many milliseconds from now.
// A life of 0 means that the key never expires.
func expiry(now, milliseconds int64) int64 {
	if milliseconds <= 0 {
		return 0
	}
	return now + milliseconds
}
