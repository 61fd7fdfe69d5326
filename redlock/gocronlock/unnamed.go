package gocronlock

import (
	"context"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// functionName matches the names that gocron generates for unnamed jobs, such as main.report or
// main.newTask.func1.
var functionName = regexp.MustCompile(`^(main|.*/[^./]+)\.\S+$|\.func\d+(\.\d+)*$|-fm$`)

// A sharedLock is held jointly by all of a scheduler's jobs that have the same function and start
// together.
type sharedLock struct {
	acquire func() (jobLock, error) // memoized; only the first call contacts the masters
	jobs    []context.Context       // identifies the jobs, as gocron uses one context per job
	users   atomic.Int32            // running jobs, plus one while others may still join
}

// lockShared joins the lock of another job with the same name, or acquires a new one. A lock can be
// joined only within l.eighth of the first request, and only once per job.
func (l *locker) lockShared(ctx context.Context, name string, due time.Time) (jobLock, error) {
	l.mu.Lock()
	s := l.joinable[name]
	if s != nil && slices.Contains(s.jobs, ctx) {
		l.mu.Unlock()
		return l.lock(ctx, name, due) // another run of the same job
	}
	if s == nil {
		acquire := func() (jobLock, error) { return l.lock(ctx, name, due) }
		s = &sharedLock{acquire: sync.OnceValues(acquire)}
		s.users.Add(1)
		l.joinable[name] = s
		time.AfterFunc(l.eighth, func() {
			l.mu.Lock()
			delete(l.joinable, name)
			l.mu.Unlock()
			s.Unlock(context.Background())
		})
	}
	s.jobs = append(s.jobs, ctx)
	s.users.Add(1)
	l.mu.Unlock()
	if _, err := s.acquire(); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *sharedLock) lease() *redlock.Lock {
	held, _ := s.acquire() // must have succeeded, or s would not have been handed out
	return held.lease()
}

// Unlock drops one user, and releases the lock if it was the last.
func (s *sharedLock) Unlock(ctx context.Context) error {
	held, err := s.acquire()
	if err != nil || s.users.Add(-1) > 0 {
		return err
	}
	return held.Unlock(ctx)
}
