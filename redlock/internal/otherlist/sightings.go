package otherlist

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/internal/checked"
)

// sightingLife is how long the client expects a master to show a misfit again. It must be longer than
// any pause between a waiter's polls, which is maxListPause in package redlock.
const sightingLife = time.Minute

// sightings records which masters have recently shown a misfit, on any lock.
type sightings struct {
	// any is false if last is empty, so that the usual attempt need not lock mu.
	any atomic.Bool

	mu   checked.Mutex
	last map[int]time.Duration // boot time, by master
}

func (s *sightings) note(master int, now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == nil {
		s.last = map[int]time.Duration{}
	}
	s.last[master] = now
	s.any.Store(true)
}

// recent returns the masters that have shown a misfit within sightingLife.
func (s *sightings) recent(now time.Duration) []int {
	if !s.any.Load() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.last, func(_ int, at time.Duration) bool { return now-at > sightingLife })
	s.any.Store(len(s.last) > 0)
	return slices.Sorted(maps.Keys(s.last))
}
