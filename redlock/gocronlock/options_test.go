package gocronlock_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/jonboulle/clockwork"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock/gocronlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A fleet is three schedulers with the same jobs and options. They start a third of a period apart.
type fleet struct {
	schedule  gocron.JobDefinition
	jobs      int
	work      time.Duration // of the first job; all others are short
	scheduler []gocron.SchedulerOption
	job       []gocron.JobOption
	elector   bool // use an elector instead of a locker
}

const (
	period  = time.Minute // between two ticks
	periods = 12          // how many ticks a fleet runs for
)

// run returns the times at which each job has started.
func (f fleet) run(t *testing.T) (starts [][]time.Duration) {
	var mu sync.Mutex
	locks, begin := redlocktest.New(t), time.Now()
	starts = make([][]time.Duration, f.jobs)
	var schedulers []gocron.Scheduler
	time.Sleep(time.Second)

	for range 3 {
		distributed := gocron.WithDistributedLocker(gocronlock.NewLocker(locks.NewClient(), period))
		if f.elector {
			elector := gocronlock.StartElector(t.Context(), locks.NewClient(), "leader")
			defer elector.Close()
			synctest.Wait()
			distributed = gocron.WithDistributedElector(elector)
		}
		options := append(f.scheduler, distributed, gocron.WithLocation(time.UTC), gocron.WithStopTimeout(time.Hour))
		s, err := gocron.NewScheduler(options...)
		require.NoError(t, err)

		for job := range f.jobs {
			_, err := s.NewJob(f.schedule, gocron.NewTask(func() {
				mu.Lock()
				starts[job] = append(starts[job], time.Since(begin))
				mu.Unlock()
				if job == 0 {
					time.Sleep(f.work)
				}
			}), append(f.job, gocron.WithName(fmt.Sprint("job:", job)))...)
			require.NoError(t, err)
		}
		s.Start()
		schedulers = append(schedulers, s)
		time.Sleep(period/3 - time.Second)
	}

	// Stop all schedulers at once, just before the last period is over.
	time.Sleep(time.Until(begin.Add((periods+1)*period - time.Second)))
	var stopping sync.WaitGroup
	for _, s := range schedulers {
		stopping.Go(func() { s.Shutdown() })
	}
	stopping.Wait()
	return starts
}

// schedules returns each type of job with one tick in each period, from the second period on. synctest
// begins at midnight on Saturday, 2000-01-01.
func schedules() map[string]gocron.JobDefinition {
	var dates []time.Time
	var clock []gocron.AtTime
	for minute := uint(1); minute <= periods; minute++ {
		dates = append(dates, time.Date(2000, time.January, 1, 0, int(minute), 0, 0, time.UTC))
		clock = append(clock, gocron.NewAtTime(0, minute, 0))
	}
	at := gocron.NewAtTimes(clock[0], clock[1:]...)
	return map[string]gocron.JobDefinition{
		"cron":     gocron.CronJob("* * * * *", withoutSeconds),
		"duration": gocron.DurationJob(period),
		"daily":    gocron.DailyJob(1, at),
		"weekly":   gocron.WeeklyJob(1, gocron.NewWeekdays(time.Saturday), at),
		"monthly":  gocron.MonthlyJob(1, gocron.NewDaysOfTheMonth(1), at),
		"one time": gocron.OneTimeJob(gocron.OneTimeJobStartDateTimes(dates...)),
	}
}

// lateTimers is a clock whose timers fire a moment after their time, as real ones do. In virtual time, a timer
// fires exactly at its tick. In singleton mode, gocron then sometimes mistakes that tick for a future one
// and repeats it, with or without a locker.
type lateTimers struct{ clockwork.Clock }

func (c lateTimers) AfterFunc(d time.Duration, f func()) clockwork.Timer {
	return c.Clock.AfterFunc(d+time.Microsecond, f)
}

func TestLockerStartsOneRunPerTickWithEachOption(t *testing.T) {
	limit := func(n uint, mode gocron.LimitMode) []gocron.SchedulerOption {
		return []gocron.SchedulerOption{gocron.WithLimitConcurrentJobs(n, mode)}
	}
	singleton := func(mode gocron.LimitMode) []gocron.JobOption {
		return []gocron.JobOption{gocron.WithSingletonMode(mode)}
	}
	const long = 3 * period / 4 // longer than the locker's minimum hold of 5/8 of a period

	for option, f := range map[string]fleet{
		"none":                    {jobs: 2, work: long},
		"limit 1, wait":           {jobs: 8, scheduler: limit(1, gocron.LimitModeWait)},
		"limit 1, wait, long job": {jobs: 8, work: long, scheduler: limit(1, gocron.LimitModeWait)},
		"limit 2, wait, long job": {jobs: 8, work: long, scheduler: limit(2, gocron.LimitModeWait)},
		"limit 1, reschedule":     {jobs: 1, work: long, scheduler: limit(1, gocron.LimitModeReschedule)},
		"limit 3, reschedule":     {jobs: 3, work: long, scheduler: limit(3, gocron.LimitModeReschedule)},
		"singleton, wait":         {jobs: 2, work: long, job: singleton(gocron.LimitModeWait)},
		"singleton, reschedule":   {jobs: 2, work: long, job: singleton(gocron.LimitModeReschedule)},
		"singleton, limit 1, wait": {
			jobs:      4,
			work:      long,
			job:       singleton(gocron.LimitModeWait),
			scheduler: limit(1, gocron.LimitModeWait),
		},
	} {
		f.scheduler = append(f.scheduler, gocron.WithClock(lateTimers{clockwork.NewRealClock()}))
		for kind, schedule := range schedules() {
			t.Run(option+"/"+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f.schedule = schedule

					for job, starts := range f.run(t) {
						assert.Len(t, starts, periods, "starts of job %d", job)
						for n, start := range starts {
							assert.Equal(t, n+1, int(start/period), "the period of a run of job %d, in %v", job, starts)
						}
					}
				})
			})
		}
	}
}

func TestLockerKeepsTheIntervalFromCompletion(t *testing.T) {
	limits := map[string][]gocron.SchedulerOption{
		"no limit": nil,
		"limit 1":  {gocron.WithLimitConcurrentJobs(1, gocron.LimitModeWait)},
	}
	for _, work := range []time.Duration{0, period / 10, period / 3, 3 * period / 2} {
		for name, limit := range limits {
			t.Run(fmt.Sprintf("job of %v/%s", work, name), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := fleet{schedule: gocron.DurationJob(period), jobs: 1, work: work, scheduler: limit}
					f.job = []gocron.JobOption{gocron.WithIntervalFromCompletion()}

					starts := f.run(t)[0]

					interval := period + work
					assert.GreaterOrEqual(t, len(starts), int(periods*period/interval), "starts: %v", starts)
					for n := 1; n < len(starts); n++ {
						assert.Equal(t, interval, starts[n]-starts[n-1], "starts: %v", starts)
					}
				})
			})
		}
	}
}

// These are the cases for which NewLocker's documentation recommends an elector.
func TestElectorRunsWhatALockerCannot(t *testing.T) {
	for option, test := range map[string]struct {
		fleet
		minRuns, maxRuns int
	}{
		"random intervals": {
			fleet:   fleet{schedule: gocron.DurationRandomJob(period, 2*period)},
			minRuns: periods / 2,
			maxRuns: periods,
		},
		"limited runs": {
			fleet:   fleet{schedule: gocron.DurationJob(period), job: []gocron.JobOption{gocron.WithLimitedRuns(2)}},
			minRuns: 2,
			maxRuns: 2,
		},
		"a start at once": {
			fleet:   fleet{schedule: gocron.OneTimeJob(gocron.OneTimeJobStartImmediately())},
			minRuns: 1,
			maxRuns: 1,
		},
	} {
		t.Run(option, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				test.jobs, test.elector = 1, true

				starts := test.run(t)[0]

				assert.GreaterOrEqual(t, len(starts), test.minRuns, "starts: %v", starts)
				assert.LessOrEqual(t, len(starts), test.maxRuns, "starts: %v", starts)
			})
		})
	}
}
