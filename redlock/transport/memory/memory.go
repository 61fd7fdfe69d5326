// Package memory is a model of the keys of one Redis master, for simulations and tests. It can carry
// out the requests of the script in package transport, and the few Redis commands that simple locks
// use. It follows the script's functions, mostly under the same names, but groups them into fewer
// files. The comments of the script give the reasons for the rules.
//
// A test sends the same requests to the model and to a real server, and compares their replies,
// messages, keys and lifetimes.
package memory

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A Store has the keys of one master. Its methods take the time on the master's wall clock, which decides when keys expire. Only one
// goroutine at a time may call them. The zero value is empty.
type Store struct {
	Started time.Time // when the server started, by its wall clock

	// Publish sends a message, and reports whether a client has subscribed to the channel. If it is nil, none has.
	Publish func(channel, message string) bool

	keys []entry // not a map, because a search is faster for a few keys
	undo undoLog
}

// An entry is a key with its value.
type entry struct {
	key     string
	kind    kind
	text    string
	number  int64 // the value of aNumber, or the length of aList
	zero    bool  // the number has a leading zero: see scripts/grant.lua
	expires int64 // the last millisecond of its life, in Unix time; 0 = never
}

type kind uint8

const (
	aText kind = iota
	aNumber
	aList // a type that locks do not use, so their commands fail on it
)

// Serve implements [transport.Master.Serve] for a model. It returns when it has carried out all waiting requests.
func Serve(q transport.Queue, carryOut func(*transport.Request) transport.Reply) {
	for {
		batch, _ := q.Take()
		if batch == nil {
			return
		}
		for i := range batch {
			batch[i].Reply = carryOut(batch[i].Request)
		}
		q.Settle()
	}
}

// Get returns the text of a key and the time until it expires: 0 = never.
func (s *Store) Get(key string, now time.Time) (text string, life time.Duration, ok bool) {
	e := s.find(key, now.UnixMilli())
	if e == nil || e.kind == aList {
		return "", 0, false
	}
	if e.expires != 0 {
		life = time.Duration(e.expires-now.UnixMilli()) * time.Millisecond
	}
	return e.String(), life, true
}

// Len returns the number of keys. It includes expired keys that were not used since.
func (s *Store) Len() int { return len(s.keys) }

// Clear deletes every key.
func (s *Store) Clear() {
	clear(s.keys)
	s.keys = s.keys[:0]
	s.undo.changes = s.undo.changes[:0]
}

// Evict deletes every key that has an expiry. A server with a volatile eviction policy may do this if its memory is full.
func (s *Store) Evict() {
	s.keys = slices.DeleteFunc(s.keys, func(e entry) bool { return e.expires != 0 })
}

// find returns the entry of a key, or nil if there is none or it has expired. The pointer is valid until the next change.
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

func (s *Store) put(e entry) {
	for i := range s.keys {
		if s.keys[i].key == e.key {
			s.undo.note(s.keys[i], true)
			s.keys[i] = e
			return
		}
	}
	s.undo.note(entry{key: e.key}, false)
	s.keys = append(s.keys, e)
}

func (s *Store) remove(key string) {
	for i := range s.keys {
		if s.keys[i].key == key {
			s.undo.note(s.keys[i], true)
			s.delete(i)
			return
		}
	}
}

func (s *Store) delete(i int) {
	last := len(s.keys) - 1
	s.keys[i] = s.keys[last]
	s.keys[last] = entry{}
	s.keys = s.keys[:last]
}

// expiry returns the time at which a key with this lifetime expires. For both, 0 means never.
func expiry(now, milliseconds int64) int64 {
	if milliseconds <= 0 {
		return 0
	}
	return now + milliseconds
}
