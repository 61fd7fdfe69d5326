package sql_test

import (
	"context"
	"errors"
	"log"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests cover the manual's runEvery, which is in recipes_test.go, and the tickers beside it.

// A scheduler runs a job once in each period, until ctx is done. runEvery is one.
type scheduler func(ctx context.Context, locks *redlock.Client, name string, period time.Duration, job scheduledJob)

type scheduledJob = func(context.Context, *redlock.Lock) error

// runOnTicker is the form that the manual warns of.
func runOnTicker(ctx context.Context, locks *redlock.Client, name string, period time.Duration, job scheduledJob) {
	onEachTick(ctx, period, func() { runScheduled(ctx, locks, name, job) })
}

// runOnLeadersTicker is the manual's advice for a period below a minute.
func runOnLeadersTicker(ctx context.Context, locks *redlock.Client, name string, period time.Duration, job scheduledJob) {
	locks.Lead(ctx, name, func(ctx context.Context, l *redlock.Lock) error {
		onEachTick(ctx, period, func() { job(ctx, l) })
		return ctx.Err()
	})
}

func onEachTick(ctx context.Context, period time.Duration, f func()) {
	for ticks := time.Tick(period); ; {
		select {
		case <-ticks:
			f()
		case <-ctx.Done():
			return
		}
	}
}

// A deployment runs one job on several instances, and counts the runs that begin in each period.
type deployment struct {
	locks  *redlocktest.Locks
	period time.Duration
	work   func() error // does nothing if nil

	start     time.Time // a multiple of the period
	instances sync.WaitGroup
	mu        sync.Mutex
	runs      [countedPeriods]int // without the period in which the instances start
}

const countedPeriods = 4

// newDeployment waits for the beginning of a period. The context is done before a period begins that the
// deployment does not count.
func newDeployment(t *testing.T, period time.Duration) (context.Context, *deployment) {
	d := &deployment{locks: redlocktest.New(t), period: period, start: time.Now().Truncate(period).Add(period)}
	time.Sleep(time.Until(d.start))
	ctx, cancel := context.WithTimeout(t.Context(), (countedPeriods+1)*period-time.Millisecond)
	t.Cleanup(cancel)
	return ctx, d
}

func (d *deployment) add(ctx context.Context, schedule scheduler) {
	client := d.locks.NewClient()
	d.instances.Go(func() { schedule(ctx, client, "lock:report", d.period, d.job) })
}

func (d *deployment) job(context.Context, *redlock.Lock) error {
	d.mu.Lock()
	d.runs[time.Since(d.start)/d.period-1]++
	d.mu.Unlock()
	if d.work == nil {
		return nil
	}
	return d.work()
}

// wait returns the runs once every instance has stopped.
func (d *deployment) wait() []int {
	d.instances.Wait()
	return d.runs[:]
}

// A rolling deploy starts three instances a third of a period apart.
func TestScheduledJobRunsOncePerPeriodUnlessEachInstanceHasATicker(t *testing.T) {
	once := []int{1, 1, 1, 1}
	tests := map[string]struct {
		schedule scheduler
		period   time.Duration
		work     func() error
		want     []int
	}{
		"the shortest period":       {schedule: runEvery, period: time.Minute, want: once},
		"an odd period":             {schedule: runEvery, period: 7 * time.Hour, want: once},
		"a job longer than a hold":  {schedule: runEvery, period: time.Hour, work: sleepFor(50 * time.Minute), want: once},
		"a job that fails":          {schedule: runEvery, period: time.Hour, work: failJob, want: once},
		"a ticker":                  {schedule: runOnTicker, period: 2 * time.Minute, want: []int{3, 3, 3, 3}},
		"a period below a minute":   {schedule: runEvery, period: 10 * time.Second, want: []int{1, 0, 0, 1}},
		"a short period under Lead": {schedule: runOnLeadersTicker, period: 10 * time.Second, want: once},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, d := newDeployment(t, test.period)
				d.work = test.work

				for range 3 {
					d.add(ctx, test.schedule)
					time.Sleep(test.period / 3)
				}

				assert.Equal(t, test.want, d.wait(), "runs in each period")
			})
		})
	}
}

func sleepFor(d time.Duration) func() error {
	return func() error {
		time.Sleep(d)
		return nil
	}
}

func failJob() error { return errors.New("the job failed") }

func TestRunEveryRunsTheDailyJobAtMidnightUTC(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		time.Sleep(5*time.Hour + 7*time.Minute)
		var ranAt []string

		runEvery(ctx, redlocktest.New(t).Client, "lock:report", 24*time.Hour, func(context.Context, *redlock.Lock) error {
			ranAt = append(ranAt, time.Now().UTC().Format(time.TimeOnly))
			cancel()
			return nil
		})

		assert.Equal(t, []string{"00:00:00"}, ranAt)
	})
}

func TestRunEveryResumesAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, d := newDeployment(t, time.Hour)
		d.add(ctx, runEvery)

		d.locks.Stop()
		time.Sleep(90 * time.Minute)
		d.locks.Start()

		assert.Equal(t, []int{0, 1, 1, 1}, d.wait(), "runs in each period")
	})
}

// A suspendedContext blocks an instance that has set its timer until a given time, as a suspension
// of its machine would.
type suspendedContext struct {
	context.Context
	until time.Time
}

func (c suspendedContext) Done() <-chan struct{} {
	time.Sleep(time.Until(c.until))
	return c.Context.Done()
}

func TestRunEverySkipsAndLogsOnlyAWakeThatIsOver10SecondsLate(t *testing.T) {
	tests := map[string]struct {
		late     time.Duration
		hasRival bool // another instance wakes on time
		want     []int
		wantLog  string
	}{
		"10 s, alone":        {late: 10 * time.Second, want: []int{1, 1, 1, 1}},
		"10 s, with a rival": {late: 10 * time.Second, hasRival: true, want: []int{1, 1, 1, 1}},
		"11 s, alone":        {late: 11 * time.Second, want: []int{0, 1, 1, 1}, wantLog: "11s off schedule"},
		"past the hold":      {late: 40 * time.Second, hasRival: true, want: []int{1, 1, 1, 1}, wantLog: "40s off schedule"},
		"a whole period":     {late: time.Hour + 40*time.Second, hasRival: true, want: []int{1, 1, 1, 1}, wantLog: "1h0m40s"},
	}
	defer log.SetOutput(log.Writer())
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var logged strings.Builder
			log.SetOutput(&logged)
			synctest.Test(t, func(t *testing.T) {
				ctx, d := newDeployment(t, time.Hour)

				d.add(suspendedContext{ctx, d.start.Add(d.period + test.late)}, runEvery)
				if test.hasRival {
					d.add(ctx, runEvery)
				}

				assert.Equal(t, test.want, d.wait(), "runs in each period")
				if test.wantLog == "" {
					assert.Empty(t, logged.String())
				} else {
					assert.Contains(t, logged.String(), test.wantLog)
				}
			})
		})
	}
}
