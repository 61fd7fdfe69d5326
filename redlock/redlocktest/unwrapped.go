package redlocktest

import (
	"fmt"
	"reflect"
	"sync"
	"time"
)

// findUnwrapped runs each call alone, and warns if the state changes between two of its steps. No fault can reach such a change.
func (e *explorer) findUnwrapped() error {
	for role, name := range roleNames {
		if role == 1 && e.B == nil {
			break
		}
		w := &stateWatch{read: e.State}
		p := &play{explorer: e, serialMode: serialMode{watch: w}}
		err := p.run(func() {
			p.unlocked(w.remember)
			p.playSerial(role)
			p.unlocked(func() {
				w.compare("after its last step")
				w.reads.Wait()
			})
		})
		if err != nil {
			return err
		}
		if w.changed != "" {
			e.warn("%s changes the state outside any step, %s. A resource is not wrapped, so no fault reaches it. "+
				"Use Process.OpenDB, Process.Transport or Process.Step for it.", name, w.changed)
		}
	}
	return nil
}

// A stateWatch compares the state after each step with the state before the next. A nil one does nothing.
type stateWatch struct {
	read  func() (any, error)
	reads sync.WaitGroup

	mu      sync.Mutex
	last    any
	known   bool   // last is the state after the last step
	blocked bool   // State has had to wait for the call
	changed string // where the first change was seen
}

func (w *stateWatch) remember() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last, w.known = w.state()
}

func (w *stateWatch) beforeStep(s *step) {
	if w != nil {
		w.compare(fmt.Sprintf("before %s (%s)", shorten(s.what, 80), s.source))
	}
}

func (w *stateWatch) compare(where string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.known || w.changed != "" {
		return
	}
	if now, ok := w.state(); ok && !reflect.DeepEqual(now, w.last) {
		w.changed = where
	}
	w.known = false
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
