package gocronlock_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gocronlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A machine is a scheduler with one job.
type machine struct {
	gocron.Scheduler
	client *redlock.Client
	job    gocron.Job
}

// startMachine starts a machine that sends the time of each run.
func startMachine(t *testing.T, locks *redlocktest.Locks, every time.Duration, schedule gocron.JobDefinition, runs chan time.Time) machine {
	client := locks.NewClient()
	s, err := gocron.NewScheduler(gocron.WithDistributedLocker(gocronlock.NewLocker(client, every)))
	must(t, err)
	t.Cleanup(func() { s.Shutdown() })
	job, err := s.NewJob(schedule, gocron.NewTask(func() { runs <- time.Now() }), gocron.WithName("report"))
	must(t, err)
	s.Start()
	return machine{s, client, job}
}

// runsDuring counts the runs of the coming time.
func runsDuring(d time.Duration, runs chan time.Time) int {
	before := len(runs)
	time.Sleep(d)
	return len(runs) - before
}

func TestLockerReportsAStuckLockButNotAnOldTurn(t *testing.T) {
	for held, want := range map[string]int{"report": 1, "report:turn": 1, "another job": 0} {
		synctest.Test(t, func(t *testing.T) {
			reported := make(chan string, 100)
			trace := &redlock.Trace{Stuck: func(name string, _ error) { reported <- name }}
			locks := redlocktest.New(t, redlock.WithTrace(trace), redlock.WithStuckAfter(45*time.Second, 0))
			_, err := locks.Acquire(t.Context(), held, redlock.WithTTL(redlock.MaxTTL))
			must(t, err)
			runs := make(chan time.Time, 100)
			startMachine(t, locks, time.Minute, gocron.DurationJob(time.Minute), runs)
			time.Sleep(90 * time.Second)
			if len(reported) != want || want > 0 && <-reported != held {
				t.Errorf("%q is held: the first tick has not caused %d reports of it", held, want)
			}
			if want == 0 {
				startMachine(t, locks, time.Minute, gocron.DurationJob(time.Minute), runs)
				if time.Sleep(5 * time.Minute); len(reported) > 0 {
					t.Errorf("%q is reported", <-reported)
				}
			}
		})
	}
}

func TestLockerRunsADurationJobOncePerInterval(t *testing.T) {
	for _, c := range []struct {
		every, interval time.Duration
		machines        int
	}{{3 * time.Second, 3 * time.Second, 3}, {time.Minute, time.Minute, 7}, {10 * time.Minute, 10 * time.Minute, 2}, {time.Minute, 10 * time.Minute, 3}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks, runs := redlocktest.New(t), make(chan time.Time, 1000)
				var machines []machine
				for range c.machines {
					machines = append(machines, startMachine(t, locks, c.every, gocron.DurationJob(c.interval), runs))
					time.Sleep(c.interval / time.Duration(c.machines))
				}
				time.Sleep(c.interval / 100)
				if c.every != c.interval {
					time.Sleep(c.interval) // the first tick of each machine
				}
				if n := runsDuring(8*c.interval, runs); n != 8 {
					t.Errorf("%d runs in 8 intervals", n)
				}
				must(t, machines[0].Shutdown())
				time.Sleep(c.interval)
				if n := runsDuring(4*c.interval, runs); n != 4 {
					t.Errorf("%d runs in 4 intervals after a shutdown", n)
				}
			})
		})
	}
}

func TestLockerLosesNoRunToAnotherSchedulersTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks, runs, schedule := redlocktest.New(t), make(chan time.Time, 1000), gocron.CronJob("*/5 * * * *", false)
		first := startMachine(t, locks, time.Minute, schedule, runs)
		time.Sleep(11 * time.Minute)
		second := startMachine(t, locks, time.Minute, schedule, runs)
		time.Sleep(2 * time.Minute)
		must(t, second.job.RunNow())
		if time.Sleep(time.Minute); len(runs) != 3 {
			t.Errorf("%d runs after two ticks and RunNow", len(runs))
		}
		time.Sleep(16*time.Minute - time.Second)
		if !locks.Held("report:turn") {
			t.Error("no scheduler has the turn")
		}
		must(t, first.client.Close()) // as if it had died, a second before the tick
		if n := runsDuring(time.Minute, runs); n != 1 {
			t.Errorf("%d runs after the death of a scheduler", n)
		}
		must(t, second.RemoveJob(second.job.ID()))
		if synctest.Wait(); locks.Held("report:turn") {
			t.Error("the turn has outlived its job")
		}
	})
}
