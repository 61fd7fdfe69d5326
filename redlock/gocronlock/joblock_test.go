package gocronlock_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"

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

// startJob starts a scheduler whose job has a limit of two minutes.
func startJob(t *testing.T, locks *redlocktest.Locks, schedule gocron.JobDefinition, task func(context.Context)) {
	locker := gocronlock.NewLocker(locks.NewClient(), time.Minute, redlock.WithAutoExtend(2*time.Minute))
	s, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
	must(t, err)
	t.Cleanup(func() { s.Shutdown() })
	_, err = s.NewJob(schedule, gocron.NewTask(task), gocron.WithName("report"))
	must(t, err)
	s.Start()
}

func TestJobLockGivesEachRunItsOwnLockBesideOneThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var first, runs atomic.Int64
		wakeUp, checked, worked := make(chan struct{}), make(chan struct{}), make(chan time.Time, 100)
		startJob(t, redlocktest.New(t), gocron.DurationJob(time.Minute), func(ctx context.Context) {
			l, err := gocronlock.JobLock(ctx)
			must(t, err)
			must(t, l.Err())
			switch runs.Add(1) {
			case 1:
				first.Store(l.Token())
				<-wakeUp
				if again, err := gocronlock.JobLock(ctx); err != nil || again.Token() != first.Load() {
					t.Errorf("the run that has hung does not get its own lock again: %v", err)
				}
				close(checked)
			case 9:
				wantOnOtherGoroutine(t, ctx, redlock.ErrInvalid)
				close(wakeUp)
				<-checked
				time.Sleep(time.Second)
				wantOnOtherGoroutine(t, ctx, nil)
			}
			worked <- time.Now()
		})
		time.Sleep(3*time.Minute + 30*time.Second)
		if n := runsDuring(5*time.Minute, worked); n != 5 {
			t.Errorf("%d runs have worked in 5 intervals", n)
		}
		time.Sleep(5 * time.Minute)
		<-checked
	})
}

func wantOnOtherGoroutine(t *testing.T, ctx context.Context, want error) {
	var other sync.WaitGroup
	other.Go(func() {
		if _, err := gocronlock.JobLock(ctx); !errors.Is(err, want) {
			t.Errorf("another goroutine gets %v, want %v", err, want)
		}
	})
	other.Wait()
}

// All runs of the first scheduler hang. The ticks of the second one come later by the offset.
func TestLockerHandsAJobThatHangsToAnotherScheduler(t *testing.T) {
	for _, offset := range []time.Duration{0, time.Second, 20 * time.Second, 30 * time.Second, 50 * time.Second, 59 * time.Second} {
		t.Run(offset.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks, worked := redlocktest.New(t), make(chan time.Time, 100)
				startJob(t, locks, gocron.DurationJob(time.Minute), func(ctx context.Context) { <-ctx.Done() })
				time.Sleep(time.Minute + offset)
				startJob(t, locks, gocron.DurationJob(time.Minute), func(ctx context.Context) {
					if l, err := gocronlock.JobLock(ctx); err == nil && l.Err() == nil {
						worked <- time.Now()
					}
				})
				time.Sleep(6*time.Minute + 30*time.Second)
				if n := runsDuring(5*time.Minute, worked); n != 5 {
					t.Errorf("the second scheduler has made %d runs in 5 intervals", n)
				}
			})
		})
	}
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
