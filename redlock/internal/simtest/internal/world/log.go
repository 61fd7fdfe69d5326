package world

import (
	"fmt"
	"sync"
	"time"
)

// This file keeps the event log of a world, which explains a failure.

// AllLocks takes the place of a lock name in events and checks that concern no particular lock.
const AllLocks = ""

// An Event is a line of a world's event log. It is formatted only after a failure.
type Event struct {
	at     time.Duration
	Lock   string // a lock name, or AllLocks
	format string
	args   []any
}

// String formats the event, with its time.
func (e Event) String() string {
	return fmt.Sprintf("%9.4fs  %s", e.at.Seconds(), fmt.Sprintf(e.format, e.args...))
}

// An eventLog collects the events of all goroutines.
type eventLog struct {
	mu     sync.Mutex
	events []Event
}

// Note appends an event to the log.
func (w *World) Note(lock, format string, args ...any) {
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	w.log.events = append(w.log.events, Event{at: w.Now(), Lock: lock, format: format, args: args})
}

// EventLog returns the events so far.
func (w *World) EventLog() []Event {
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	return w.log.events
}

// ResetLog discards the events, and restarts the time at zero.
func (w *World) ResetLog() {
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	w.Start, w.log.events = time.Now(), nil
}
