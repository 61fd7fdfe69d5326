package gocronlock_test

import (
	"fmt"
	"slices"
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

// A fleet is three schedulers with the same jobs and options. They start about a third of a period apart.
type fleet struct {
	schedule      gocron.JobDefinition
	jobs          int
	work          time.Duration // of the first job; all others are short
	schedulerOpts []gocron.SchedulerOption
	jobOpts       []gocron.JobOption
	elector       bool // use an elector instead of a locker
}

const (
	period    = time.Minute // between two ticks, which are the times at which a job is due
	tickCount = 12          // how many ticks a fleet runs for
)

func TestLockerStartsOneRunPerTickWithEachOption(t *testing.T) {
	limit := func(n uint, mode gocron.LimitMode) []gocron.SchedulerOption {
		return []gocron.SchedulerOption{gocron.WithLimitConcurrentJobs(n, mode)}
	}
	singleton := func(mode gocron.LimitMode) []gocron.JobOption {
		return []gocron.JobOption{gocron.WithSingletonMode(mode)}
	}
	const long = 3 * period / 4 // longer than the locker's minimum hold of 5/8 of a period

	// In reschedule mode, gocron drops runs above the limit, so those cases have no more jobs than the
	// limit.
	tests := map[string]fleet{
		"none":                    {jobs: 2, work: long},
		"limit 1, wait":           {jobs: 8, schedulerOpts: limit(1, gocron.LimitModeWait)},
		"limit 1, wait, long job": {jobs: 8, work: long, schedulerOpts: limit(1, gocron.LimitModeWait)},
		"limit 2, wait, long job": {jobs: 8, work: long, schedulerOpts: limit(2, gocron.LimitModeWait)},
		"limit 1, reschedule":     {jobs: 1, work: long, schedulerOpts: limit(1, gocron.LimitModeReschedule)},
		"limit 3, reschedule":     {jobs: 3, work: long, schedulerOpts: limit(3, gocron.LimitModeReschedule)},
		"singleton, wait":         {jobs: 2, work: long, jobOpts: singleton(gocron.LimitModeWait)},
		"singleton, reschedule":   {jobs: 2, work: long, jobOpts: singleton(gocron.LimitModeReschedule)},
		"singleton, limit 1, wait": {
			jobs:          4,
			work:          long,
			jobOpts:       singleton(gocron.LimitModeWait),
			schedulerOpts: limit(1, gocron.LimitModeWait),
		},
	}
	for name, tt := range tests {
		for kind, schedule := range schedules() {
			t.Run(name+"/"+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := tt
					f.schedule = schedule
					lateClock := gocron.WithClock(lateTimers{clockwork.NewRealClock()})
					f.schedulerOpts = append(slices.Clone(tt.schedulerOpts), lateClock)

					startsByJob := f.run(t)

					assertOneStartPerPeriod(t, startsByJob)
				})
			})
		}
	}
}

// assertOneStartPerPeriod checks that each job has started exactly once in each period after the first.
func assertOneStartPerPeriod(t *testing.T, startsByJob [][]time.Duration) {
	t.Helper()
	for job, starts := range startsByJob {
		assert.Len(t, starts, tickCount, "starts of job %d", job)
		for n, start := range starts {
			assert.Equal(t, n+1, int(start/period), "the period of a run of job %d, in %v", job, starts)
		}
	}
}

// With WithIntervalFromCompletion, a run is due one period after the previous run has finished.
func TestLockerKeepsTheIntervalFromCompletion(t *testing.T) {
	limits := map[string][]gocron.SchedulerOption{
		"no limit": nil,
		"limit 1":  {gocron.WithLimitConcurrentJobs(1, gocron.LimitModeWait)},
	}
	for _, work := range []time.Duration{0, period / 10, period / 3, 3 * period / 2} {
		for name, limit := range limits {
			t.Run(fmt.Sprintf("job of %v/%s", work, name), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := fleet{schedule: gocron.DurationJob(period), jobs: 1, work: work, schedulerOpts: limit}
					f.jobOpts = []gocron.JobOption{gocron.WithIntervalFromCompletion()}

					starts := f.run(t)[0]

					interval := period + work
					assert.GreaterOrEqual(t, len(starts), int(tickCount*period/interval), "starts: %v", starts)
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
	tests := map[string]struct {
		fleet                    fleet
		wantMinRuns, wantMaxRuns int
	}{
		"random intervals": {
			fleet:       fleet{schedule: gocron.DurationRandomJob(period, 2*period)},
			wantMinRuns: tickCount / 2,
			wantMaxRuns: tickCount,
		},
		"limited runs": {
			fleet: fleet{
				schedule: gocron.DurationJob(period),
				jobOpts:  []gocron.JobOption{gocron.WithLimitedRuns(2)},
			},
			wantMinRuns: 2,
			wantMaxRuns: 2,
		},
		"a start at once": {
			fleet:       fleet{schedule: gocron.OneTimeJob(gocron.OneTimeJobStartImmediately())},
			wantMinRuns: 1,
			wantMaxRuns: 1,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := tt.fleet
				f.jobs = 1
				f.elector = true

				starts := f.run(t)[0]

				assert.GreaterOrEqual(t, len(starts), tt.wantMinRuns, "starts: %v", starts)
				assert.LessOrEqual(t, len(starts), tt.wantMaxRuns, "starts: %v", starts)
			})
		})
	}
}

// run runs the fleet in virtual time. It returns each job's start times, on whichever scheduler.
func (f fleet) run(t *testing.T) (starts [][]time.Duration) {
	t.Helper()
	var mu sync.Mutex
	begin := time.Now()
	starts = make([][]time.Duration, f.jobs)
	task := func(job int) {
		mu.Lock()
		starts[job] = append(starts[job], time.Since(begin))
		mu.Unlock()
		if job == 0 {
			time.Sleep(f.work)
		}
	}

	schedulers := f.startSchedulers(t, task)
	endOfLastPeriod := begin.Add((tickCount + 1) * period) // the first period has no tick
	time.Sleep(time.Until(endOfLastPeriod) - time.Second)  // stop before one more tick is due
	shutDownTogether(schedulers)
	return starts
}

// startSchedulers starts the schedulers 1, 20 and 39 seconds into the first period, so that none starts on a full
// minute, when a cron job is due.
func (f fleet) startSchedulers(t *testing.T, task func(job int)) (schedulers []gocron.Scheduler) {
	t.Helper()
	const firstStart, betweenStarts = time.Second, period/3 - time.Second
	locks := redlocktest.New(t)

	time.Sleep(firstStart)
	for range 3 {
		distributed := gocron.WithDistributedLocker(gocronlock.NewLocker(locks.NewClient(), period))
		if f.elector {
			elector := gocronlock.StartElector(t.Context(), locks.NewClient(), "leader")
			t.Cleanup(func() { elector.Close() })
			synctest.Wait() // for the election, because a job that is due at once needs a leader
			distributed = gocron.WithDistributedElector(elector)
		}
		schedulers = append(schedulers, f.startScheduler(t, distributed, task))
		time.Sleep(betweenStarts)
	}
	return schedulers
}

// shutDownTogether stops all schedulers at once, so that none starts a run while another waits for its jobs.
func shutDownTogether(schedulers []gocron.Scheduler) {
	var stopping sync.WaitGroup
	for _, s := range schedulers {
		stopping.Go(func() { s.Shutdown() })
	}
	stopping.Wait()
}

// startScheduler starts one of the fleet's schedulers. Each of its jobs calls task with its own number.
func (f fleet) startScheduler(t *testing.T, distributed gocron.SchedulerOption, task func(job int)) gocron.Scheduler {
	t.Helper()
	options := append(slices.Clone(f.schedulerOpts),
		distributed, gocron.WithLocation(time.UTC), gocron.WithStopTimeout(time.Hour))
	s, err := gocron.NewScheduler(options...)
	require.NoError(t, err)

	for job := range f.jobs {
		jobOpts := append(slices.Clone(f.jobOpts), gocron.WithName(fmt.Sprint("job:", job)))
		_, err := s.NewJob(f.schedule, gocron.NewTask(func() { task(job) }), jobOpts...)
		require.NoError(t, err)
	}
	s.Start()
	return s
}

// schedules returns each type of job with one tick in each period, from the second period on. synctest
// begins at midnight on Saturday, 2000-01-01.
func schedules() map[string]gocron.JobDefinition {
	var dates []time.Time
	var times []gocron.AtTime
	for minute := uint(1); minute <= tickCount; minute++ {
		dates = append(dates, time.Date(2000, time.January, 1, 0, int(minute), 0, 0, time.UTC))
		times = append(times, gocron.NewAtTime(0, minute, 0))
	}
	at := gocron.NewAtTimes(times[0], times[1:]...)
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
