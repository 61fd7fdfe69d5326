package masters

import (
	"io"
	"slices"
	"sync"

	"github.com/quorumlock/quorumlock/internal/await"
)

// Stock is the core of a pool: it keeps masters or clusters between runs. Items with the same key can replace each other.
// Its methods may be called from any goroutine.
type Stock[T io.Closer] struct {
	mu      sync.Mutex
	entries []stockEntry // the idle ones in the order in which they were returned
}

type stockEntry struct {
	item io.Closer
	key  any
	idle bool
}

// Take returns the idle item that was returned last or, with oldest, first. If none is idle it starts one.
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
	item, err := start()
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.entries = append(s.entries, stockEntry{item: item, key: key})
	}
	return item, err
}

// Return keeps an item for the next Take if it is fit for another run, and otherwise closes it.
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
