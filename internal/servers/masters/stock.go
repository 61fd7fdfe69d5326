package masters

import (
	"io"
	"slices"
	"sync"

	"github.com/quorumlock/quorumlock/internal/await"
)

// A Stock is the generic core of a pool: it stores masters or clusters between runs. Items with the
// same key are interchangeable. It is safe for concurrent use.
type Stock[T io.Closer] struct {
	mu      sync.Mutex
	entries []stockEntry // idle entries appear in the order they were returned
}

type stockEntry struct {
	item io.Closer
	key  any
	idle bool
}

// Take returns the most recently returned idle item for key, or the least recently returned one if
// oldest is true. If there is none, it calls start to create one.
func (s *Stock[T]) Take(key any, oldest bool, start func() (T, error)) (T, error) {
	s.mu.Lock()
	entries := slices.Backward(s.entries)
	if oldest {
		entries = slices.All(s.entries)
	}
	for i, e := range entries {
		if e.idle && e.key == key {
			s.entries[i].idle = false
			s.mu.Unlock()
			return e.item.(T), nil
		}
	}
	s.mu.Unlock()
	return s.Add(key, start)
}

// Add is like [Stock.Take], but always creates a new item.
func (s *Stock[T]) Add(key any, start func() (T, error)) (T, error) {
	item, err := start()
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.entries = append(s.entries, stockEntry{item: item, key: key})
	}
	return item, err
}

// Return makes item available for reuse if fit is true, and closes it otherwise.
func (s *Stock[T]) Return(item io.Closer, fit bool) error {
	s.mu.Lock()
	if i := slices.IndexFunc(s.entries, func(e stockEntry) bool { return e.item == item }); i >= 0 {
		if fit {
			s.entries = append(s.entries, stockEntry{item: item, key: s.entries[i].key, idle: true})
		}
		s.entries = slices.Delete(s.entries, i, i+1)
	}
	s.mu.Unlock()
	if fit {
		return nil
	}
	return item.Close()
}

// Clear closes all items, including those in use.
func (s *Stock[T]) Clear() error {
	s.mu.Lock()
	all := s.entries
	s.entries = nil
	s.mu.Unlock()
	return await.Each(all, func(e stockEntry) error { return e.item.Close() })
}
