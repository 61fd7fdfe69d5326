package redlocktest

import (
	"maps"
	"slices"
	"sync"
)

// stragglers records the requests that goroutines send after the end of their process. Explore
// refuses these requests, because the next play may have begun.
type stragglers struct {
	mu       sync.Mutex
	refused  map[string]bool // by source: whether the request may lead to a write
	admitted map[string]bool // the sources of all steps that have had a turn
}

func newStragglers() *stragglers {
	return &stragglers{refused: map[string]bool{}, admitted: map[string]bool{}}
}

func (r *stragglers) refuse(s *step) {
	r.mu.Lock()
	defer r.mu.Unlock()
	mayWrite := s.effect < seemsToRead || s.inTransaction
	r.refused[s.source] = r.refused[s.source] || mayWrite
}

func (r *stragglers) admit(s *step) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.admitted[s.source] = true
}

// worst returns the source of a refused request, if there is one. It prefers an untested write,
// which is one that no play has admitted. Other writes may have been late only on a busy machine.
func (r *stragglers) worst() (source string, found, untestedWrite bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, source = range slices.Sorted(maps.Keys(r.refused)) {
		if r.refused[source] && !r.admitted[source] {
			return source, true, true
		}
	}
	return source, len(r.refused) > 0, false
}
