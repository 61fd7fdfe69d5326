package memory

import (
	"slices"
	"time"
)

// An undoLog remembers each change of a store, so that the store can return to an earlier state.
// That models a power loss, or the promotion of a replica that lags.
type undoLog struct {
	// now returns the time of a change. If now is nil, the log keeps nothing.
	now func() time.Duration

	// changes has the oldest change first.
	changes []change
}

// A change says when a key was changed, and what the key had before. If the key had not existed, old
// has only its name.
type change struct {
	at      time.Duration
	old     entry
	existed bool
}

// Journal makes the store log its changes from now on, so that [Store.Revert] can undo them. now may
// be any clock that never goes back.
func (s *Store) Journal(now func() time.Duration) { s.undo.now = now }

// Clone returns a copy of the store, with its log.
func (s *Store) Clone() Store {
	c := *s
	c.keys, c.undo.changes = slices.Clone(s.keys), slices.Clone(s.undo.changes)
	return c
}

// Revert undoes all changes from a time on. The time is on the clock that [Store.Journal] was given.
func (s *Store) Revert(since time.Duration) {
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

// record logs the state of a key before a change, if [Store.Journal] has switched the log on.
func (u *undoLog) record(old entry, existed bool) {
	if u.now != nil {
		u.changes = append(u.changes, change{u.now(), old, existed})
	}
}
