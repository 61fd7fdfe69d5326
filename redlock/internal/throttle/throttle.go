// Package throttle limits how many automatic extensions a client has in flight.
//
// Locks that were acquired together are also due together. If all their extensions were sent at once,
// most would time out in the transport's queues, and their retries would add to the load until the
// leases expired. Here they wait without a goroutine or a timeout, and the most urgent goes first. An
// overloaded client thus extends each lock less often.
//
// Waiting helps only while the masters answer. If they are slow or down, every extension needs time for
// its own retries, so the limit gives way; see [Task].
package throttle

import (
	"container/heap"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/checked"
	"github.com/quorumlock/quorumlock/redlock/internal/timer"
)

// A Task is a function that needs a turn.
type Task struct {
	// Run must call [Throttle.Done] exactly once.
	Run func()

	// Deadline is a boot time, by which waiting tasks are ordered. If no task has succeeded for the last
	// Stall, the first of them starts regardless of the limit: at its Deadline, or as soon as a task fails.
	Deadline, Stall time.Duration
}

// A Throttle runs a limited number of tasks at a time. It is safe for concurrent use.
type Throttle struct {
	clock clock.Clock
	limit int

	// mu guards the fields below.
	mu checked.Mutex

	// free is the number of tasks that may still start. It is not positive while any task waits.
	free int

	waiting byDeadline

	// lastProgress is the boot time at which a task last succeeded, or the throttle was last idle.
	lastProgress time.Duration

	// stallTimer calls startOverdue. It is set while any task waits.
	stallTimer timer.Timer
}

// New returns a throttle for limit tasks. It starts a waiting task with c's AfterFunc.
func New(c clock.Clock, limit int) *Throttle {
	return &Throttle{clock: c, limit: limit, free: limit}
}

// Start runs the task, unless the limit is reached. In that case it returns at once, and the task runs
// later in a goroutine of its own.
func (t *Throttle) Start(task Task) {
	t.mu.Lock()
	if t.free == t.limit {
		t.lastProgress = t.clock.Now().Boot
	}
	if t.free > 0 {
		t.free--
		t.mu.Unlock()
		task.Run()
		return
	}
	defer t.mu.Unlock()
	isFirst := len(t.waiting) == 0 || task.Deadline < t.waiting[0].Deadline
	heap.Push(&t.waiting, task)
	if isFirst {
		t.setStallTimer()
	}
}

// Done ends a task's turn. The task may continue, but no longer counts.
func (t *Throttle) Done(succeeded bool) {
	now := t.clock.Now().Boot
	t.mu.Lock()
	defer t.mu.Unlock()
	if succeeded {
		t.lastProgress = now
	}
	if t.free++; t.free > 0 && len(t.waiting) > 0 {
		t.startFirst()
	}
	// If each wave of tasks waited for the previous one to time out, the last would run out of lease.
	for !succeeded && len(t.waiting) > 0 && now-t.lastProgress >= t.waiting[0].Stall {
		t.startFirst()
	}
}

// startFirst starts the first waiting task. t.mu must be held.
func (t *Throttle) startFirst() {
	t.free--
	t.clock.AfterFunc(0, heap.Pop(&t.waiting).(Task).Run)
	if len(t.waiting) == 0 {
		t.waiting = nil // a burst must not keep its memory
		t.stallTimer.Stop()
	}
}

// startOverdue starts the tasks that may no longer wait.
func (t *Throttle) startOverdue() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.waiting) > 0 && t.untilOverdue() <= 0 {
		t.startFirst()
	}
	if len(t.waiting) > 0 {
		t.setStallTimer()
	}
}

// setStallTimer needs t.mu to be held, and a waiting task.
func (t *Throttle) setStallTimer() {
	t.stallTimer.Stop()
	t.stallTimer = t.clock.AfterFunc(t.untilOverdue(), t.startOverdue)
}

// untilOverdue returns how much longer the first task waits if no task succeeds. t.mu must be held.
func (t *Throttle) untilOverdue() time.Duration {
	first := t.waiting[0]
	return max(first.Deadline, t.lastProgress+first.Stall) - t.clock.Now().Boot
}

// byDeadline implements [heap.Interface].
type byDeadline []Task

func (h byDeadline) Len() int           { return len(h) }
func (h byDeadline) Less(i, j int) bool { return h[i].Deadline < h[j].Deadline }
func (h byDeadline) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *byDeadline) Push(task any)     { *h = append(*h, task.(Task)) }

func (h *byDeadline) Pop() any {
	last := len(*h) - 1
	task := (*h)[last]
	(*h)[last], *h = Task{}, (*h)[:last]
	return task
}
