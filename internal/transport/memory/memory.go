// Package memory models the keyspace of one Redis master for simulations and tests. It is an
// implementation detail of package redlock.
//
// The model executes the same requests as the Lua script in package transport, plus the few Redis
// commands that simple locks use. It mirrors the script's files and functions, mostly under the
// same names. Start with batch.go, which dispatches requests, and lock.go.
//
// A conformance test sends the same requests to the model and to a real server, and compares their
// replies, published messages, keys and TTLs.
package memory

import (
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// A Store holds the keys of one master. Its methods take the master's wall-clock time, which
// determines when keys expire. The zero value is an empty store. A Store is not safe for concurrent
// use.
type Store struct {
	// Started is the server's start time on its own wall clock.
	Started time.Time

	// Info is the server's report, except for the uptime. Its owner sets the run ID and the
	// persistence, and [Store.Evict] counts the evictions.
	Info rejoin.Report

	// report is the latest report returned, which is reused while nothing changes.
	report *rejoin.Report

	// Publish sends a message and reports whether the channel has a subscriber. If Publish is nil,
	// messages are discarded.
	Publish func(channel, message string) bool

	// keys is a slice because a linear search is faster than a map for so few keys.
	keys []entry

	// undo records changes for [Store.Revert].
	undo undoLog
}

// An entry is a key and its value.
type entry struct {
	key  string
	kind kind

	// text is the value of a textKind entry.
	text string

	// number is the value of a numberKind entry, or the length of a listKind entry.
	number int64

	// leadingZero is set if number is formatted with a leading zero, which marks a counter with a
	// very long TTL or none at all; see setCounter.
	leadingZero bool

	// expires is the last millisecond in which the key exists, in Unix time. It is 0 if the key
	// never expires.
	expires int64
}

// A kind specifies how an entry stores its value. Redis treats numbers as strings, but the model
// keeps them as integers to avoid conversions.
type kind uint8

const (
	textKind kind = iota
	numberKind
	listKind // not used by locks, whose commands fail on it
)

// Serve implements [transport.Master.Serve] for a simulated master. It calls execute for each
// request in q and returns when q is empty.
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

// Get returns the value of key and its remaining lifetime, which is 0 if the key never expires. ok
// is false if the key is missing or is not a string.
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

// Len returns the number of keys, including expired keys that have not been accessed since they
// expired.
func (s *Store) Len() int { return len(s.keys) }

// Clear deletes every key and discards the changes recorded for [Store.Revert].
func (s *Store) Clear() {
	clear(s.keys)
	s.keys = s.keys[:0]
	s.undo.changes = s.undo.changes[:0]
}

// Restart gives the server a new run ID and resets its uptime and its statistics. It keeps the keys,
// and reports an append-only file unless the caller then sets Info.Volatile.
func (s *Store) Restart(now time.Time) {
	runs, _ := strconv.Atoi(s.Info.RunID)
	s.Started = now
	s.Info = rejoin.Report{RunID: strconv.Itoa(runs + 1), MayEvict: s.Info.MayEvict}
}

// Evict deletes every key that has an expiry, as a server with a volatile eviction policy may do
// when it runs out of memory.
func (s *Store) Evict() {
	before := len(s.keys)
	s.keys = slices.DeleteFunc(s.keys, func(e entry) bool { return e.expires != 0 })
	s.Info.MayEvict, s.Info.NearlyFull = true, true
	s.Info.Evicted += int64(before - len(s.keys))
}

// find returns the entry for key, or nil if there is none. An expired key is deleted on access. The
// pointer is valid only until the store is next modified.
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

// put adds or replaces a key and records the change in the undo log.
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

// remove deletes key, if it exists, and records the change in the undo log.
func (s *Store) remove(key string) {
	for i := range s.keys {
		if s.keys[i].key == key {
			s.undo.record(s.keys[i], true)
			s.delete(i)
			return
		}
	}
}

// delete deletes the entry at index i, bypassing the undo log.
func (s *Store) delete(i int) {
	last := len(s.keys) - 1
	s.keys[i] = s.keys[last]
	s.keys[last] = entry{}
	s.keys = s.keys[:last]
}

// expiry converts a TTL to a value for entry.expires. A TTL of 0 means that the key never expires.
func expiry(now, milliseconds int64) int64 {
	if milliseconds <= 0 {
		return 0
	}
	return now + milliseconds
}
