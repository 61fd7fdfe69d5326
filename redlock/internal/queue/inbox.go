package queue

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/checked"
)

// An Inbox collects the messages about one lock for the caller at the front of its queue. A message counts until the end of the next pause,
// so none is lost while the caller talks to the masters.
type Inbox struct {
	set        *Set
	hasMessage atomic.Bool // changes under mu; a round reads it while it holds its own mutex

	mu     checked.Mutex
	calls  int           // the masters that have handed the lock over to this client
	due    time.Duration // when the caller must poll the lock, on the boot-time clock; clock.Forever if no message asks for that
	signal *clock.Signal // nil if the caller does not wait
	reason error         // of the last pause, for the other callers in the queue
}

// Reset empties the inbox for a new caller.
func (in *Inbox) Reset() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.calls, in.due, in.reason = 0, clock.Forever, nil
	in.hasMessage.Store(false)
}

// Post ends the pause after a delay. If it is a master's call, and completes a quorum, the pause ends at once.
func (in *Inbox) Post(delay time.Duration, call bool) {
	due := in.set.clock.Now().Boot + delay
	in.mu.Lock()
	defer in.mu.Unlock()
	in.hasMessage.Store(true)
	if call {
		in.calls++
	}
	if in.signal != nil && (due < in.due || in.calls >= in.set.need) {
		in.signal.Set()
	}
	in.due = min(in.due, due)
}

// Wait pauses for d, until a message is due, ctx ends, or the client is closed. It returns how many masters have called.
func (in *Inbox) Wait(ctx context.Context, d time.Duration, reason error) (calls int) {
	signal := clock.NewSignal(in.set.clock)
	defer signal.Free()
	start := in.set.clock.Now()
	in.mu.Lock()
	in.signal, in.reason = signal, reason
	for woken := true; woken && in.calls < in.set.need && !in.set.closed(); {
		now := in.set.clock.Now()
		left := min(d-now.Since(start), in.due-now.Boot)
		in.mu.Unlock()
		woken = signal.Wait(ctx, left)
		in.mu.Lock()
	}
	calls = in.calls
	in.calls, in.due, in.signal = 0, clock.Forever, nil
	in.hasMessage.Store(false)
	in.mu.Unlock() // not deferred, because a simulated clock ends a crashed client by a panic inside Wait
	return calls
}

// Watch lets a message set the signal while the caller waits for something else. Watch(nil) ends that.
func (in *Inbox) Watch(signal *clock.Signal) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.signal = signal
}

// HasMessage reports whether a message has arrived since the end of the last pause.
func (in *Inbox) HasMessage() bool { return in.hasMessage.Load() }

// lastReason returns why the caller at the front had to pause, or nil.
func (in *Inbox) lastReason() error {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.reason
}
