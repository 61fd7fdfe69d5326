package redlocktest

import (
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
		w := &stateWatch{read: e.State, idleSteps: true}
		p := &play{explorer: e, serialMode: serialMode{watch: w}}
		err := p.run(func() {
			p.unlocked(func() { w.last, w.known = w.state() })
			p.playSerial(role)
			p.unlocked(func() {
				w.compare(false, "after its last step")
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
	read  func() (any, error)
	reads sync.WaitGroup

	mu        sync.Mutex
	last      any    // the state before or after the latest step
	known     bool   // State has returned last
	inStep    bool   // last is from before that step
	blocked   bool   // State has had to wait for the call
	changed   string // where the first change outside a step was seen
	idleSteps bool   // each step has been seen to change nothing
}

func (w *stateWatch) beforeStep(s *step) {
	if w != nil {
		w.compare(true, fmt.Sprintf("before %s (%s)", shorten(s.what, 80), s.source))
	}
}

// afterStep is not called for a step of BeforeStep, which therefore lasts until the next one.
func (w *stateWatch) afterStep() {
	if w != nil {
		w.compare(false, "")
	}
}

// compare reads the state, and compares it with the last one.
func (w *stateWatch) compare(stepBegins bool, where string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now, known := w.state()
	switch {
	case w.known && known && reflect.DeepEqual(now, w.last):
	case w.inStep || where == "" || !w.known || !known:
		w.idleSteps = false
	case w.changed == "":
		w.changed = where
	}
	w.last, w.known, w.inStep = now, known, stepBegins
}

// state calls State in another goroutine, because it may need a mutex or a table that the call holds.
func (w *stateWatch) state() (state any, ok bool) {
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
