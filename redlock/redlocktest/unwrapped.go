package redlocktest

import (
	"cmp"
	"fmt"
	"reflect"
	"sync"
	"time"
)

// findUnwrapped runs each call alone, and warns if the state changes between two of its steps. No fault can reach such a change.
func (e *explorer) findUnwrapped() error {
	var outside, inside bool
	for role, name := range roleNames {
		if role == 1 && e.B == nil {
			break
		}
		w := &stateWatch{stateReader: stateReader{read: e.State}, concurrent: e.concurrent, idleSteps: true}
		p := &play{explorer: e, serialMode: serialMode{watch: w}}
		err := p.run(func() {
			p.unlocked(func() { w.last, w.known = w.state() })
			p.playSerial(role)
			p.unlocked(func() {
				w.compare(nil, "after its last step")
				w.reads.Wait()
			})
		})
		if err != nil {
			return err
		}
		if w.changed != "" {
			e.warn("%s changes the state outside any step, %s. No fault reaches a resource that is not wrapped: %s.", name, w.changed, wrapRemedy)
		}
		outside, inside = outside || w.changed != "", inside || !w.idleSteps
	}
	e.blind = outside && !inside
	return nil
}

// A stateWatch compares the state after each step with the state before the next. A nil one does nothing.
type stateWatch struct {
	stateReader
	concurrent bool // the call has goroutines, so an open-ended step may outlast the start of the next

	mu        sync.Mutex
	last      any    // the state before or after the latest step
	known     bool   // State has returned last
	current   *step  // last is from before this step, if there is one
	changed   string // where the first change outside a step was seen
	idleSteps bool   // each step has been seen to change nothing
}

func (w *stateWatch) beforeStep(s *step) {
	if w != nil {
		w.compare(s, fmt.Sprintf("before %s (%s)", brief(s.what, s.guard), s.source))
	}
}

func (w *stateWatch) afterStep(s *step) {
	if w != nil && !s.openEnded {
		w.compare(nil, "")
	}
}

// compare reads the state, and compares it with the last one. next is the step that begins, if one does.
func (w *stateWatch) compare(next *step, where string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now, known := w.state()
	switch s := w.current; {
	case w.known && known && reflect.DeepEqual(now, w.last):
	case where == "" || !w.known || !known:
		w.idleSteps = false
	case s == nil:
		w.changed = cmp.Or(w.changed, where)
	case w.concurrent || !s.openEnded || s.effect <= commits:
		w.idleSteps = false
	case s.effect == onlyReads:
		w.changed = cmp.Or(w.changed, fmt.Sprintf("after %s (%s), which only reads", brief(s.what, s.guard), s.source))
	default:
		w.idleSteps = false
		w.changed = cmp.Or(w.changed, fmt.Sprintf("unless %s (%s) writes", brief(s.what, s.guard), s.source))
	}
	w.last, w.known, w.current = now, known, next
}

// A stateReader reads the state while a call runs.
type stateReader struct {
	read    func() (any, error)
	reads   sync.WaitGroup
	blocked bool // State has had to wait for a call
}

// state calls State in another goroutine, because it may need a mutex or a table that the call holds.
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
