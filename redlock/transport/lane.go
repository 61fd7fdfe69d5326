package transport

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/checked"
)

// maxLanes bounds the batches in flight to one master, and so the connections.
const maxLanes = 8

// A lane carries one batch at a time to a master. It implements [Queue].
type lane struct {
	*queue
	master   Master
	reserved bool // Take has not returned nil yet
	batch    []Call
	flight   batchInFlight
}

// A pooled master is one of several that lead to the same server, each over its own connection. The lanes of a queue have such masters,
// unless there is only one lane.
type pooled interface {
	Master
	connected() bool                               // reports whether it can send without a handshake, which takes longer than the wait for another lane
	fillPool(busyLanes int, timeout time.Duration) // opens one more connection, in the background
}

// reserve must come before start. The caller holds mu.
func (l *lane) reserve() *lane {
	l.reserved = true
	l.serving++
	return l
}

// start lets the master take batches. l may be nil.
func (l *lane) start() {
	if l != nil {
		l.master.Serve(l)
	}
}

// Take implements [Queue].
func (l *lane) Take() (batch []Call, timeout time.Duration) {
	now := l.clock.Now().Boot
	var expired []Call
	l.mu.Lock()
	if l.pacer.untilNext(now) <= 0 {
		batch, expired = l.fill(l.batch[:0], now)
	}
	if len(batch) == 0 {
		batch, l.reserved = nil, false
		l.serving--
	} else {
		l.batch, l.flight = batch, l.pacer.depart(len(batch), now)
	}
	for i := range batch {
		timeout = max(timeout, batch[i].deadline-now)
		if l.flight.overlaps {
			l.inFlight[batch[i].Name] = true
		}
	}
	next := l.nextLane(now)
	l.mu.Unlock()
	next.start()
	l.expire(expired)
	return batch, timeout
}

// Settle implements [Queue].
func (l *lane) Settle() {
	checked.AssertUnlocked()
	now := l.clock.Now().Boot
	var took time.Duration // 0 if the batch has failed
	if l.batch[0].Reply.Err == nil {
		took = now - l.flight.start
		l.learnTime(now)
	}
	l.latency.Store(int64(took))
	for i := range l.batch {
		call := &l.batch[i]
		call.receiver.Receive(l.index, call.Reply)
	}

	// The locks stay in flight until here, so that their replies keep their order too.
	l.mu.Lock()
	l.pacer.arrive(l.flight, took)
	for i := 0; l.flight.overlaps && i < len(l.batch); i++ {
		delete(l.inFlight, l.batch[i].Name)
	}
	l.mu.Unlock()
	clear(l.batch)
}

func (l *lane) learnTime(now time.Duration) {
	for i := range l.batch {
		if shown := l.batch[i].Reply.Time; shown > 0 {
			l.time.learn(l.index, shown, l.flight.start, now)
			return
		}
	}
}
