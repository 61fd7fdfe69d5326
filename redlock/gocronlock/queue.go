package gocronlock

import (
	"context"
	"sync"
	"time"

	"github.com/go-co-op/gocron/v2"
)

// maxHandover bounds the time that gocron takes from the end of one job to the call of Lock for the next one in its queue.
const maxHandover = 50 * time.Millisecond

// A queue estimates how long a run has waited inside gocron, which does not tell a locker when the run was due. With a limit on concurrent
// jobs, or in singleton mode, gocron calls Lock only when the previous job has ended. So a call that directly follows the end of another job
// may have been due as early as that job was.
type queue struct {
	handover time.Duration

	mu    sync.Mutex
	ended time.Time // when a job has last ended, or was refused
	due   time.Time // the earliest time at which that job may have been due
}

// earliestDue returns the earliest time at which a run that asks for its lock now may have been due.
func (q *queue) earliestDue() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	if time.Since(q.ended) <= q.handover {
		return q.due
	}
	return time.Now()
}

// leave records the end of a run, or its refusal.
func (q *queue) leave(due time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if time.Since(q.ended) > q.handover || due.Before(q.due) {
		q.due = due
	}
	q.ended = time.Now()
}

// A queuedLock tells the queue when its run ends.
type queuedLock struct {
	gocron.Lock
	queue *queue
	due   time.Time
}

func (l queuedLock) Unlock(ctx context.Context) error {
	defer l.queue.leave(l.due)
	return l.Lock.Unlock(ctx)
}
