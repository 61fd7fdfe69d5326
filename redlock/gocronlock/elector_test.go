package gocronlock_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gocronlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestElectorReplacesALeaderWhoseContextIsCanceled(t *testing.T) {
	var electors []gocron.Elector
	var ends []context.CancelFunc
	ran := make(chan int)
	ctx, stop := context.WithCancel(testenv.Bounded(t))
	defer stop()
	locks := redlocktest.New(t)
	for i := range 2 {
		leading, end := context.WithCancel(ctx)
		ends = append(ends, end)
		electors = append(electors, gocronlock.NewElector(leading, locks.NewClient(), "leader"))
		s, err := gocron.NewScheduler(gocron.WithDistributedElector(electors[i]))
		must(t, err)
		t.Cleanup(func() { s.Shutdown() })
		_, err = s.NewJob(gocron.DurationJob(tick/20), gocron.NewTask(func() {
			select {
			case ran <- i:
			case <-ctx.Done():
			}
		}))
		must(t, err)
		s.Start()
	}
	first := <-ran
	if other := electors[1-first].IsLeader(ctx); !errors.Is(other, gocronlock.ErrNotLeader) {
		t.Errorf("both schedulers lead: %v", other)
	}
	ends[first]()
	for <-ran == first { // a job that had started
	}
	if err := electors[first].IsLeader(ctx); !errors.Is(err, gocronlock.ErrNotLeader) {
		t.Errorf("the first leader still leads: %v", err)
	}
	stop()
}

func TestElectorCloseWaitsForTheRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		for i := range 20 {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			client := locks.NewClient()
			leader := gocronlock.StartElector(ctx, client, "leader")
			synctest.Wait()
			must(t, leader.IsLeader(ctx))
			must(t, gocronlock.StartElector(ctx, locks.Client, "other").Close()) // before its first term
			if i%2 == 0 {
				cancel()
				testenv.ErrorIs(t, leader.IsLeader(ctx), gocronlock.ErrNotLeader)
			}
			must(t, leader.Close())
			must(t, client.Close())
			if locks.Held("leader") {
				t.Fatal("the lock has stayed")
			}
		}
	})
}

func TestElectorAndLockerCopyTheirNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, locks := t.Context(), redlocktest.New(t)
		testenv.Reused("leader", func(name string) { gocronlock.NewElector(ctx, locks.Client, name) })
		synctest.Wait()
		locks.Expire("leader")
		time.Sleep(time.Second)
		if !locks.Held("leader") {
			t.Error("the next term has another name")
		}

		locker := gocronlock.NewLocker(locks.Client, time.Minute)
		for range 2 { // unnamed jobs of one function share their lock
			testenv.Reused("main.report", func(job string) {
				ofJob, cancel := context.WithCancel(ctx)
				t.Cleanup(cancel)
				_, err := locker.Lock(ofJob, job)
				must(t, err)
			})
		}
		time.Sleep(time.Minute / 8)
	})
}

func TestElectorAndLockerAdmitNoSecondHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, locks := t.Context(), redlocktest.New(t)
		for _, kind := range []redlock.Option{redlock.WithShared(), redlock.WithShared(), redlock.WithSlots(2), redlock.WithSlots(2)} {
			client := locks.NewClient(kind)
			gocronlock.NewElector(ctx, client, "leader")
			gocronlock.NewLocker(client, time.Minute).Lock(ctx, "job")
		}
		synctest.Wait()
		if leaders, jobs := locks.Holders("leader"), locks.Holders("job"); leaders != 1 || jobs != 1 {
			t.Errorf("%d leaders and %d jobs", leaders, jobs)
		}
	})
}

func TestElectorAndLockerReportAFaultAndOutlastIt(t *testing.T) {
	var log bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		master, mended := fake.New(1, &mu, time.Now), time.Now().Add(time.Minute/2)
		locks, err := redlock.NewOver([]transport.Master{&fake.Link{Master: master, Run: func(r *transport.Request) transport.Reply {
			if time.Now().Before(mended) {
				return transport.Reply{Err: permissionError{}}
			}
			mu.Lock()
			defer mu.Unlock()
			return master.Run(r)
		}}}, redlock.WithClock(clock.Runtime()))
		must(t, err)
		defer locks.Close()
		elector := gocronlock.NewElector(t.Context(), locks, "leader")
		gocronlock.NewLocker(locks, time.Minute).Lock(t.Context(), "job")
		time.Sleep(time.Minute)
		must(t, elector.IsLeader(t.Context()))
	})
	for _, name := range []string{"leader", "job"} {
		if !strings.Contains(log.String(), `acquire \"`+name) {
			t.Errorf("the log does not name %q: %s", name, &log)
		}
	}
}

type permissionError struct{}

func (permissionError) Error() string { return "NOPERM this user may not run scripts" }
func (permissionError) RedisError()   {}
