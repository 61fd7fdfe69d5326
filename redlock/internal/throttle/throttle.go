// Package throttle limits how many automatic extensions a client has in flight.
//
// Locks that were acquired together are also due together. If all their extensions were sent at once,
// most would time out in the transport's queues, and their retries would add to the load until the
// leases expired. Here they wait without a goroutine or a timeout, and the lease that expires first
// goes first. An overloaded client thus extends each lock less often, instead of losing it.
package throttle

import (
	"container/heap"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/checked"
)

// A Throttle runs a limited number of tasks at a time. It is safe for concurrent use.
type Throttle struct {
	clock clock.Clock

	// mu guards the fields below.
	mu checked.Mutex

	// free is the number of tasks that may still start. It is 0 while any task waits.
	free int

	waiting byDeadline
}

// New returns a throttle for limit tasks. It starts a waiting task with c's AfterFunc.
func New(c clock.Clock, limit int) *Throttle { return &Throttle{clock: c, free: limit} }

// Run calls f, unless the limit is reached. In that case it returns at once, and f starts later, before
// any task with a later deadline. f must call [Throttle.Done] exactly once.
func (t *Throttle) Run(deadline time.Duration, f func()) {
	t.mu.Lock()
	if t.free == 0 {
		heap.Push(&t.waiting, task{deadline, f})
		t.mu.Unlock()
		return
	}
	t.free--
	t.mu.Unlock()
	f()
}

// Done lets the next task start. The calling task may continue, but no longer counts.
func (t *Throttle) Done() {
	t.mu.Lock()
	if len(t.waiting) == 0 {
		t.free++
		t.waiting = nil // a burst must not keep its memory
		t.mu.Unlock()
		return
	}
	next := heap.Pop(&t.waiting).(task)
	t.mu.Unlock()
	t.clock.AfterFunc(0, next.run)
}

type task struct {
	deadline time.Duration
	run      func()
}

// byDeadline implements [heap.Interface].
type byDeadline []task

func (h byDeadline) Len() int           { return len(h) }
func (h byDeadline) Less(i, j int) bool { return h[i].deadline < h[j].deadline }
func (h byDeadline) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *byDeadline) Push(t any)        { *h = append(*h, t.(task)) }

func (h *byDeadline) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	(*h)[last], *h = task{}, (*h)[:last]
	return t
}
