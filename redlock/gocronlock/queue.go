package gocronlock

import (
	"context"
	"sync"
	"time"

	"github.com/go-co-op/gocron/v2"
)

// maxHandover is the longest gocron is expected to take between finishing one job and calling Lock
// for the next queued job.
const maxHandover = 50 * time.Millisecond

// A queue estimates how long a run has been waiting inside gocron, which does not tell a locker
// when the run was due. With a concurrency limit or in singleton mode, gocron calls Lock only after
// the previous job finishes. A run that immediately follows another job may therefore have been due
// as early as that job was.
type queue struct {
	handover time.Duration

	mu    sync.Mutex
	ended time.Time // when a job last finished or was refused
	due   time.Time // the earliest that job could have been due
}

// earliestDue returns the earliest time at which a run requesting its lock now could have been due.
func (q *queue) earliestDue() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	if time.Since(q.ended) <= q.handover {
		return q.due
	}
	return time.Now()
}

// leave records that a run finished or was refused. Among runs that finish in quick succession, it
// keeps the earliest due time.
func (q *queue) leave(due time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if time.Since(q.ended) > q.handover || due.Before(q.due) {
		q.due = due
	}
	q.ended = time.Now()
}

// A queuedLock notifies the queue when its run finishes.
type queuedLock struct {
	gocron.Lock
	queue *queue
	due   time.Time
}

func (l queuedLock) Unlock(ctx context.Context) error {
	defer l.queue.leave(l.due)
	return l.Lock.Unlock(ctx)
}
