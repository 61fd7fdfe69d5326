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

// functionName matches the name that gocron gives to a job without one, such as main.report or main.newTask.func1.
var functionName = regexp.MustCompile(`^(main|.*/[^./]+)\.\S+$|\.func\d+(\.\d+)*$|-fm$`)

// A sharedLock is the lock of all jobs of one scheduler that have the same function and start together.
type sharedLock struct {
	acquire func() (jobLock, error) // asks the masters once
	jobs    []context.Context       // gocron has one context for each job
	users   atomic.Int32            // the jobs that run, and one more while others may join
}

// lockShared lets a job join the lock of another one with the same name, or begins a new lock.
func (l *locker) lockShared(ctx context.Context, name string, due time.Time) (jobLock, error) {
	l.mu.Lock()
	s := l.joinable[name]
	if s != nil && slices.Contains(s.jobs, ctx) {
		l.mu.Unlock()
		return l.lock(ctx, name, due) // another run of the same job
	}
	if s == nil {
		s = &sharedLock{acquire: sync.OnceValues(func() (jobLock, error) { return l.lock(ctx, name, due) })}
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
	held, _ := s.acquire() // has succeeded, or no job would have s
	return held.lease()
}

func (s *sharedLock) Unlock(ctx context.Context) error {
	held, err := s.acquire()
	if err != nil || s.users.Add(-1) > 0 {
		return err
	}
	return held.Unlock(ctx)
}
