package redlock

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/leaf"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// An entry is one line in the masters' lists of readers. Each request rewrites such a list, so overlapping readers of a client share one
// entry. Each of them is a [member], and sends its own requests with the value of the entry. docs/design/proofs/several-holders.md has the proof.
type entry struct {
	key   entryKey
	value string

	// Guarded by entries.mu:
	token      vote.EntryToken
	members    int   // the entry has ended for good once this is 0
	holders    int   // the members that have got the lock
	shared     bool  // it has had several members
	unanswered []int // masters at which a request of a former member may still arrive
}

// An entryKey has what the members of an entry have in common. With different TTLs, the entry of a crashed reader could outlive its TTL.
type entryKey struct {
	name, owner string
	ttl         time.Duration
}

// entries has the entries of a client that take new members.
type entries struct {
	mu      leaf.Mutex
	current map[entryKey]*entry
}

// join adds a member to the current entry. If there is none, it begins one with the unused value.
func (s *entries) join(key entryKey, unused string) *entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.current[key]
	if e == nil {
		e = &entry{key: key, value: unused}
		s.current[key] = e
	}
	e.members++
	e.shared = e.shared || e.members > 1
	return e
}

// retire makes the next reader begin another entry. The caller holds mu.
func (s *entries) retire(e *entry) {
	if s.current[e.key] == e {
		delete(s.current, e.key)
	}
}

// noteUnanswered adds masters to unanswered. The caller holds entries.mu.
func (e *entry) noteUnanswered(masters []int) {
	for _, master := range masters {
		if !slices.Contains(e.unanswered, master) {
			e.unanswered = append(e.unanswered, master)
		}
	}
}
