package redlocktest

import (
	"maps"
	"slices"
	"sync"
)

// stragglers records requests that goroutines send after their process has finished. Explore
// refuses these requests because the next run may already have started.
type stragglers struct {
	mu       sync.Mutex
	refused  map[string]bool // per call site, whether the request may lead to a write
	admitted map[string]bool // call sites of all steps that were allowed to run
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

// worst returns the call site of a refused request, if any. It prefers an untested write, meaning
// one that no run admitted. Other writes may have been late only because the machine was busy.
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
