package redlock_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests cover a job that has more than one schedule, over time or by mistake.

const day = 24 * time.Hour

// cron runs a new instance with the given expression between two times.
func (tt *timetable) cron(spec string, from, to time.Duration) {
	tt.at(from, func() {
		ctx, cancel := context.WithDeadline(tt.t.Context(), tt.start.Add(to))
		defer cancel()
		client := tt.NewClient()
		defer client.Close()
		assert.ErrorIs(tt.t, client.Cron(ctx, "job", spec, time.UTC, tt.record), context.DeadlineExceeded)
	})
}

// The change is deployed at various hours of the second day, and then reverted.
func TestCronRunsADailyJobOnceADayWhileItMoves(t *testing.T) {
	const h = time.Hour
	for _, hours := range [][2]int{{3, 4}, {4, 3}, {3, 14}, {14, 3}} {
		from, to := fmt.Sprint("0 ", hours[0], " * * *"), fmt.Sprint("0 ", hours[1], " * * *")
		for _, deploy := range []time.Duration{day + 5*h/2, day + 7*h/2, day + 12*h, day + 20*h} {
			for _, kept := range []time.Duration{h, 5 * h, day} {
				for _, overlap := range []time.Duration{0, 2 * h} {
					synctest.Test(t, func(t *testing.T) {
						tt := hourlyTimetable(t)
						var runs [4]int
						tt.job = func(_ context.Context, due time.Time) error { runs[due.Day()-1]++; return nil }

						tt.cron(from, 0, deploy+overlap)
						tt.cron(to, deploy, deploy+kept+overlap)
						tt.cron(from, deploy+kept, 4*day)
						tt.finish()

						assert.Equal(t, [...]int{1, 1, 1, 1}, runs, "hours %v, deployed at %v for %v, with an overlap of %v", hours, deploy, kept, overlap)
					})
				}
			}
		}
	}
}

func TestCronRunsEachDueTimeOfANewScheduleWithShortPeriods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := hourlyTimetable(t)

		tt.cron("0 3 * * *", 0, 5*time.Hour)
		tt.cron("0 9-10 * * *", 5*time.Hour, day)

		assert.Equal(t, "3h 9h 10h", tt.finish())
	})
}

// The new schedule's instance was already waiting when the old one ran.
func TestEveryRecordsItsScheduleAfterADueTimeThatHasMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		captureDefaultLog(t)
		d := newDistantMasters(t)
		ctx, cancel := context.WithTimeout(t.Context(), 80*time.Minute)
		defer cancel()
		time.AfterFunc(time.Minute, func() { d.serveHourly(60*time.Minute, idleJob) })
		time.Sleep(55 * time.Minute)

		d.client().Every(ctx, "job", time.Hour, 10*time.Minute, idleJob)

		assert.Equal(t, "01:00", d.lastRun().Due.Format("15:04"))
		assert.Equal(t, "02:10", d.lastRun().NextDue.Format("15:04"))
	})
}

func TestCronLogsThatANewScheduleStartsARunAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := hourlyTimetable(t)

		tt.cron("0 3 * * *", 0, 20*time.Hour)
		tt.cron("0 3,15 * * *", 20*time.Hour, 22*time.Hour)
		tt.cron("0 3,15 * * *", 22*time.Hour, 28*time.Hour)

		assert.Equal(t, "3h 15h+5h 27h", tt.finish())
		assert.Equal(t, 1, tt.logged("new schedule starts a run at once"))
	})
}

func TestEveryReportsASecondCallOfItsClientWithTheSameNameAndSchedule(t *testing.T) {
	for name, tt := range map[string]struct {
		otherName string
		restarts  bool
		want      int
	}{
		"a twin":                 {otherName: "job", want: 1},
		"another name":           {otherName: "other"},
		"a restart during a run": {otherName: "job", restarts: true},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			log := captureDefaultLog(t)
			reports, trace := traceJobs()
			locks := redlocktest.New(t, trace)
			both, stopBoth := context.WithTimeout(t.Context(), 70*time.Minute)
			defer stopBoth()
			first, stopFirst := context.WithCancel(both)
			defer stopFirst()
			var calls sync.WaitGroup
			calls.Go(func() { locks.Every(first, "job", time.Hour, 0, sleepingJob(10*time.Second)) })
			time.Sleep(time.Hour + time.Second)

			if tt.restarts {
				stopFirst()
			}
			locks.Every(both, tt.otherName, time.Hour, 0, idleJob)
			calls.Wait()

			assert.Equal(t, tt.want, strings.Count(logText(log), "two jobs with one name and schedule"))
			assert.Equal(t, tt.want, strings.Count(reports.String(), "skipped"))
		}))
	}
}

func TestLogTraceLogsASuccessfulRunAtInfo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		tt := hourlyTimetable(t, redlock.WithTrace(redlock.LogTrace(slog.New(slog.NewTextHandler(&log, nil)))))
		tt.job = sleepingJob(3 * time.Second)

		tt.call(0, 70*time.Minute)
		tt.finish()

		assert.Regexp(t, `^\S+ level=INFO msg="redlock: a periodic job succeeded" name=job due=2000-01-01T01:00:00.000Z took=3s\n$`, log.String())
	})
}
