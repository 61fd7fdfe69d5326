package redlock_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

type periodicJob = func(ctx context.Context, due time.Time) error

func idleJob(context.Context, time.Time) error { return nil }

// A timetable runs callers of Every for the job "job" in a synctest bubble. Its times count from the
// bubble's start, which is midnight UTC.
type timetable struct {
	*redlocktest.Locks
	t              *testing.T
	log            *journal
	start          time.Time
	period, offset time.Duration
	job            periodicJob
	opts           []redlock.Option
	all            sync.WaitGroup

	mu   sync.Mutex
	runs []string // each run's period, followed by its delay if that is a second or more
}

func hourlyTimetable(t *testing.T, clientOpts ...redlock.Option) *timetable {
	return &timetable{
		Locks: redlocktest.New(t, clientOpts...), t: t, log: captureDefaultLog(t),
		start: time.Now(), period: time.Hour, job: idleJob,
	}
}

func (tt *timetable) at(when time.Duration, f func()) {
	tt.all.Go(func() {
		time.Sleep(time.Until(tt.start.Add(when)))
		f()
	})
}

// call runs a new instance between two times, with the period that the timetable has now.
func (tt *timetable) call(from, to time.Duration, clientOpts ...redlock.Option) {
	period := tt.period
	tt.at(from, func() {
		ctx, cancel := context.WithDeadline(tt.t.Context(), tt.start.Add(to))
		defer cancel()
		client := tt.NewClient(clientOpts...)
		defer client.Close()
		err := client.Every(ctx, "job", period, tt.offset, tt.record, tt.opts...)
		assert.ErrorIs(tt.t, err, context.DeadlineExceeded)
	})
}

func (tt *timetable) record(ctx context.Context, due time.Time) error {
	run := due.Sub(tt.start).String()
	if late := time.Since(due); late >= time.Second || late < 0 {
		run += "+" + late.Truncate(time.Second).String()
	}
	tt.mu.Lock()
	tt.runs = append(tt.runs, strings.ReplaceAll(strings.ReplaceAll(run, "m0s", "m"), "h0m", "h"))
	tt.mu.Unlock()
	return tt.job(ctx, due)
}

func (tt *timetable) outage(from, to time.Duration, masters ...int) {
	tt.at(from, func() { tt.Stop(masters...) })
	tt.at(to, func() { tt.Start(masters...) })
}

// finish waits for all instances, and returns their runs.
func (tt *timetable) finish() string {
	tt.all.Wait()
	return strings.Join(tt.runs, " ")
}

func (tt *timetable) logged(text string) int { return strings.Count(logText(tt.log), text) }

const (
	logsFirstRun = "starts with the next"
	logsMissed   = "no instance took a job's previous period"
	logsFailure  = "a periodic job failed"
)
