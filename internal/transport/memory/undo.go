package memory

import (
	"slices"
	"time"
)

// An undoLog records changes to a store so that they can be rolled back. A rollback models a power
// loss or the promotion of a lagging replica.
type undoLog struct {
	// now timestamps each change. If it is nil, nothing is recorded.
	now func() time.Duration

	// changes is ordered from oldest to newest.
	changes []change
}

// A change records when a key was modified and its previous state. If the key did not exist, only
// old.key is set.
type change struct {
	at      time.Duration
	old     entry
	existed bool
}

// Journal starts recording changes so that [Store.Revert] can undo them. now may be any monotonic
// clock.
func (s *Store) Journal(now func() time.Duration) { s.undo.now = now }

// Clone returns a copy of the store, including its recorded changes.
func (s *Store) Clone() Store {
	c := *s
	c.keys = slices.Clone(s.keys)
	c.undo.changes = slices.Clone(s.undo.changes)
	return c
}

// Revert undoes all changes made at or after since, as measured by the clock passed to
// [Store.Journal]. Expiry and [Store.Evict] are not recorded as changes.
func (s *Store) Revert(since time.Duration) {
	// Suspend the log, so that the rollback is not itself recorded.
	now := s.undo.now
	s.undo.now = nil
	defer func() { s.undo.now = now }()
	for len(s.undo.changes) > 0 {
		last := s.undo.changes[len(s.undo.changes)-1]
		if last.at < since {
			return
		}
		s.undo.changes = s.undo.changes[:len(s.undo.changes)-1]
		if last.existed {
			s.put(last.old)
		} else {
			s.remove(last.old.key)
		}
	}
}

// record saves a key's state before a change, if [Store.Journal] has enabled the log.
func (u *undoLog) record(old entry, existed bool) {
	if u.now != nil {
		u.changes = append(u.changes, change{u.now(), old, existed})
	}
}
