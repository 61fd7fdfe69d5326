package gocronlock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gocronlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func TestJobLockReturnsTheLockOfItsOwnJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locker := gocronlock.NewLocker(redlocktest.New(t).Client, time.Minute)
		for _, name := range []string{"report", "cleanup", "main.unnamed"} {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			_, err := gocronlock.JobLock(ctx)
			testenv.ErrorIs(t, err, redlock.ErrInvalid)
			run, err := locker.Lock(ctx, name)
			must(t, err)
			defer run.Unlock(ctx)
			l, err := gocronlock.JobLock(ctx)
			must(t, err)
			if l.Name() != name {
				t.Errorf("the job %q has the lock %q", name, l.Name())
			}
		}
		time.Sleep(time.Minute) // until no job can join the unnamed one
	})
}

func TestJobLockNeverReturnsTheLockOfALaterRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, locks := t.Context(), redlocktest.New(t)
		locker := gocronlock.NewLocker(locks.Client, time.Minute)
		first, err := locker.Lock(ctx, "report")
		must(t, err)
		locks.Expire("report")
		second, err := locker.Lock(ctx, "report")
		must(t, err)
		l, err := gocronlock.JobLock(ctx)
		must(t, err)
		testenv.ErrorIs(t, l.Err(), redlock.ErrExpired)

		testenv.ErrorIs(t, first.Unlock(ctx), redlock.ErrLost)
		l, err = gocronlock.JobLock(ctx)
		must(t, err)
		must(t, l.Err())

		must(t, second.Unlock(ctx))
		_, err = gocronlock.JobLock(ctx)
		testenv.ErrorIs(t, err, redlock.ErrInvalid)
	})
}
