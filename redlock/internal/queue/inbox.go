package queue

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/checked"
)

// An Inbox collects the masters' messages about one lock, for the caller at the front of its queue.
// A message that arrives while that caller talks to the masters is not lost: it ends the caller's
// next pause.
type Inbox struct {
	set *Set

	// hasMessage is true if a message has arrived since the last pause ended. It changes under mu.
	// It is atomic because a round reads it while the round holds its own mutex.
	hasMessage atomic.Bool

	// mu guards the fields below.
	mu checked.Mutex

	// calls counts the masters that have handed the lock over to this client since the last pause
	// ended.
	calls int

	// due is when a message wants the caller to poll the lock, on the boot-time clock. It is
	// clock.Forever if there is no message.
	due time.Duration

	// signal wakes the caller. It is nil while the caller does not wait.
	signal *clock.Signal
}

// Reset empties the inbox for a new caller.
func (in *Inbox) Reset() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.calls, in.due = 0, clock.Forever
	in.hasMessage.Store(false)
}

// Post delivers a message, which ends the caller's pause after the delay. call is true if the
// message is a call, which says that a master has handed the lock over to this client. Once a quorum
// has called, the pause ends at once.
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

// Wait pauses for at most d. The pause ends early when a message is due, a quorum has called, ctx
// ends, or the client is closed. Wait then empties the inbox, and returns how many masters have
// called.
func (in *Inbox) Wait(ctx context.Context, d time.Duration) (calls int) {
	signal := clock.NewSignal(in.set.clock)
	defer signal.Free()
	start := in.set.clock.Now()
	in.mu.Lock()
	in.signal = signal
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

// Watch makes messages set the signal, so that they can wake a caller that waits for something else,
// such as the replies to a poll. Watch(nil) ends that.
func (in *Inbox) Watch(signal *clock.Signal) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.signal = signal
}

// HasMessage reports whether a message has arrived since the end of the last pause.
func (in *Inbox) HasMessage() bool { return in.hasMessage.Load() }

// interrupt wakes the caller if it is waiting. Unlike Post, it does not affect a later pause.
func (in *Inbox) interrupt() {
	in.mu.Lock()
	waiting := in.signal != nil
	in.mu.Unlock()
	if waiting {
		in.Post(0, false)
	}
}
