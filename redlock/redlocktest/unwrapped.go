package redlocktest

import (
	"cmp"
	"fmt"
	"reflect"
	"sync"
	"time"
)

// findUnwrapped runs each call alone and records any state change between its steps. Such changes
// are out of reach of fault injection.
func (e *explorer) findUnwrapped() error {
	var outside, inside bool
	for role, name := range roleNames {
		if role == 1 && e.B == nil {
			break
		}
		w := &stateWatch{read: e.State, concurrent: e.concurrent, idleSteps: true}
		r := &run{explorer: e, watch: w}
		err := r.execute(func() {
			r.unlocked(func() { w.last, w.known = w.state() })
			r.runSerial(role)
			r.unlocked(w.afterCall)
		})
		if err != nil {
			return err
		}
		if w.changed != "" {
			e.warn("%s changes the state outside any step, %s. Faults cannot be injected into an unwrapped resource: %s.",
				name, w.changed, wrapRemedy)
		}
		if w.certain != "" {
			e.unwrapped = cmp.Or(e.unwrapped, name+" changes the state outside any step, "+w.certain)
		}
		outside = outside || w.changed != ""
		inside = inside || !w.idleSteps
	}
	e.onlyUnwrapped = outside && !inside
	return nil
}

// A stateWatch compares the state after each step with the state before the next. Most runs have no
// stateWatch, so beforeStep and afterStep do nothing on a nil receiver.
type stateWatch struct {
	stateReader
	concurrent bool // the call uses goroutines, so an open-ended step may overlap the next

	mu        sync.Mutex
	last      any    // state before or after the latest step
	known     bool   // last is valid
	current   *step  // if non-nil, last was read just before this step
	changed   string // where the first change outside a step was seen
	certain   string // like changed, but only for changes that no step could have made
	running   int    // steps possibly in flight, excluding current if it is open-ended
	idleSteps bool   // every step was observed to change nothing
}

func (w *stateWatch) beforeStep(s *step) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.compare(s, fmt.Sprintf("before %s (%s)", brief(s.what, s.guard), s.source))
	// An open-ended step is normally over when the next one starts, so it is not counted. If the
	// call uses goroutines, that is not certain, so the step counts as running from now on.
	if !s.openEnded || w.concurrent {
		w.running++
	}
}

func (w *stateWatch) afterStep(s *step) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !s.openEnded {
		w.compare(nil, "")
	}
	// If s is open-ended here, it is a query that became so after beforeStep counted it. It stays
	// counted only if the call uses goroutines.
	if !s.openEnded || !w.concurrent {
		w.running--
	}
}

func (w *stateWatch) afterCall() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.compare(nil, "after its last step")
	w.reads.Wait()
}

// compare reads the state, records whether a step explains any change since w.last, and updates
// w.last. next is the step about to start, if any. w.mu must be held.
func (w *stateWatch) compare(next *step, where string) {
	now, known := w.state()
	switch s := w.current; {
	case w.known && known && reflect.DeepEqual(now, w.last): // no change
	case w.running > 0 || !w.known || !known: // a step may have changed the state
		w.idleSteps = false
	case s == nil:
		w.noteCertain(where)
	case s.effect <= commits: // a write or a commit explains the change
		w.idleSteps = false
	case s.effect == onlyReads:
		w.noteCertain(fmt.Sprintf("after %s (%s), which only reads", brief(s.what, s.guard), s.source))
	default:
		w.idleSteps = false
		w.changed = cmp.Or(w.changed, fmt.Sprintf("unless %s (%s) writes", brief(s.what, s.guard), s.source))
	}
	w.last, w.known, w.current = now, known, next
}

func (w *stateWatch) noteCertain(where string) {
	w.changed = cmp.Or(w.changed, where)
	w.certain = cmp.Or(w.certain, where)
}

// A stateReader reads the state while a call is running.
type stateReader struct {
	read    func() (any, error)
	reads   sync.WaitGroup
	blocked bool // State timed out waiting for a call
}

// state calls Scenario.State in a separate goroutine, because it may block on a mutex or table that
// the call has locked. ok is false if State fails or times out. After a timeout, state fails
// immediately until w.blocked is cleared.
func (w *stateReader) state() (state any, ok bool) {
	if w.blocked {
		return nil, false
	}
	result := make(chan any, 1)
	w.reads.Go(func() {
		defer close(result)
		if state, err := w.read(); err == nil {
			result <- state
		}
	})
	select {
	case state, ok = <-result:
	case <-time.After(2 * time.Second):
		w.blocked = true
	}
	return state, ok
}
