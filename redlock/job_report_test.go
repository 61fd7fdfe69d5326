package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// jobReports collects the calls of Trace.Job, each as the period, the kind of error, and the time taken.
type jobReports struct {
	start time.Time

	mu  sync.Mutex
	all []string
}

func traceJobs() (*jobReports, redlock.Option) {
	r := &jobReports{start: time.Now()}
	return r, redlock.WithTrace(&redlock.Trace{Job: r.add})
}

func (r *jobReports) add(_ string, due time.Time, took time.Duration, err error) {
	kind := "failed"
	switch {
	case err == nil:
		kind = "ok"
	case errors.Is(err, redlock.ErrNotRun):
		kind = "skipped"
	case errors.Is(err, redlock.ErrHeld):
		kind = "hung"
	case errors.Is(err, redlock.ErrExpired):
		kind = "expired"
	}
	report := shortDuration(due.Sub(r.start)) + " " + kind
	if took >= time.Second {
		report += " after " + shortDuration(took.Truncate(time.Second))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, report)
}

func (r *jobReports) String() string { return strings.Join(r.all, ", ") }

// sleepingJob returns a job that takes the given time, unless it is canceled.
func sleepingJob(length time.Duration) periodicJob {
	return func(ctx context.Context, _ time.Time) error { return clock.Runtime().Sleep(ctx, length) }
}

func TestEveryTracesEachRunAndWhatKeepsItFromRunning(t *testing.T) {
	const s, m, h = time.Second, time.Minute, time.Hour
	// hangs ignores its context in the first run.
	hangs := func(length time.Duration) periodicJob {
		return func(_ context.Context, due time.Time) error {
			if due.Hour() == 1 {
				time.Sleep(length)
			}
			return nil
		}
	}
	slowRetry := redlock.WithRetry(s, 10*s) // an outage of hours would take 100,000 attempts
	tests := map[string]struct {
		plan func(*timetable)
		want string
		logs string // once
	}{
		"a success": {
			plan: func(tt *timetable) { tt.job = sleepingJob(3 * s); tt.call(0, 90*m); tt.call(0, 90*m) },
			want: "1h ok after 3s",
		},
		"a job whose own Do has not run": {
			plan: func(tt *timetable) {
				tt.job = func(context.Context, time.Time) error { return redlock.ErrNotRun }
				tt.call(0, 90*m)
			},
			want: "1h failed", logs: logsFailure,
		},
		"no instance for two periods": {
			plan: func(tt *timetable) { tt.call(0, 70*m); tt.call(190*m, 250*m); tt.call(190*m, 250*m) },
			want: "1h ok, 2h skipped, 3h skipped, 4h ok",
		},
		"an outage of two periods": {
			plan: func(tt *timetable) {
				tt.call(0, 270*m, slowRetry)
				tt.call(0, 270*m, slowRetry)
				tt.outage(119*m, 241*m)
			},
			want: "1h ok, 2h skipped, 3h skipped, 4h ok", logs: logsMissed,
		},
		"an outage before the first run": {
			plan: func(tt *timetable) { tt.outage(58*m, 121*m); tt.call(59*m, 130*m, slowRetry) },
			want: "1h skipped, 2h ok", logs: logsMissed,
		},
		"a mark whose process has died": {
			plan: func(tt *timetable) {
				tt.call(0, 130*m)
				mustAcquire(tt.t, tt.Client, "job@2000-01-01T01:00:00Z", redlock.WithMinHold(3*h))
			},
			want: "1h skipped, 2h ok", logs: logsMissed,
		},
		"a period of an instance that keeps no record": {
			plan: func(tt *timetable) {
				tt.call(0, 70*m)
				tt.call(121*m, 130*m)
				assert.NoError(tt.t, tt.Do(tt.t.Context(), "job@2000-01-01T01:00:00Z", doNothing, redlock.WithMinHold(3*h)))
			},
			want: "2h ok",
		},
		"a hung run": {
			plan: func(tt *timetable) { tt.job = hangs(150 * m); tt.call(0, 220*m) },
			want: "1h hung after 1h, 1h hung after 2h, 1h ok after 2h30m, 2h skipped, 3h ok", logs: logsMissed,
		},
		"a long run within its limit": {
			plan: func(tt *timetable) {
				tt.job, tt.opts = hangs(90*m), []redlock.Option{redlock.WithAutoExtend(2 * h)}
				tt.call(0, 170*m)
			},
			want: "1h ok after 1h30m, 2h ok",
		},
		"a run that ignores its limit on the only instance": {
			plan: func(tt *timetable) {
				tt.job, tt.opts = hangs(90*m), []redlock.Option{redlock.WithAutoExtend(m)}
				tt.call(0, 170*m)
			},
			want: "1h hung after 1h, 1h expired after 1h30m, 2h ok", logs: "has run for a whole period",
		},
		"a run that loses its lock beside two other instances": {
			plan: func(tt *timetable) {
				tt.job, tt.opts = hangs(20*m), []redlock.Option{redlock.WithAutoExtend(m)}
				for range 3 {
					tt.call(0, 90*m)
				}
			},
			want: "1h expired, 1h expired after 20m", logs: "has recorded no result",
		},
		"another schedule": {
			plan: func(tt *timetable) {
				tt.call(m, 150*m)
				tt.at(90*m, func() {
					ctx, cancel := context.WithTimeout(tt.t.Context(), h)
					defer cancel()
					slow := &redlock.Trace{Acquiring: func(context.Context, string) func(redlock.Token, error) {
						time.Sleep(time.Millisecond) // loses each race
						return nil
					}}
					err := tt.NewClient().Every(ctx, "job", 2*h, 0, idleJob, redlock.WithTrace(slow))
					assert.ErrorIs(tt.t, err, context.DeadlineExceeded)
				})
			},
			want: "1h ok, 2h ok, 2h skipped", logs: "another schedule has taken a job's period",
		},
		"a new schedule in a deploy": {
			plan: func(tt *timetable) {
				tt.call(0, 130*m)
				tt.period = 2 * h
				tt.call(131*m, 250*m)
			},
			want: "1h ok, 2h ok, 4h ok",
		},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			reports, trace := traceJobs()
			tt := hourlyTimetable(t, trace)

			test.plan(tt)
			tt.finish()

			assert.Equal(t, test.want, reports.String())
			if test.logs != "" {
				assert.Equal(t, 1, tt.logged(test.logs), logText(tt.log))
			}
		}))
	}
}

func TestEveryTracesNoSkippedPeriodInAFirstDeploymentAtADueTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		captureDefaultLog(t)
		reports, trace := traceJobs()
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Minute)
		defer cancel()

		err := newDistantMasters(t).client().Every(ctx, "job", time.Hour, 0, idleJob, trace)

		require.ErrorIs(t, err, context.DeadlineExceeded)
		assert.Equal(t, "1h ok", reports.String())
	})
}

func TestEveryTracesAtMost100SkippedPeriods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reports, trace := traceJobs()
		tt := hourlyTimetable(t, trace)
		tt.call(0, 70*time.Minute)
		tt.call(150*time.Hour+time.Minute, 150*time.Hour+2*time.Minute)

		tt.finish()

		require.Len(t, reports.all, 1+100)
		assert.Equal(t, "150h skipped", reports.all[100])
	})
}

func TestEverySurvivesACallbackThatPanicsAboutAHungRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := hourlyTimetable(t, redlock.WithTrace(&redlock.Trace{Job: func(_ string, _ time.Time, _ time.Duration, err error) {
			if errors.Is(err, redlock.ErrHeld) {
				panic("a bug in the callback")
			}
		}}))
		tt.job = sleepingJob(61 * time.Minute)

		tt.call(0, 2*time.Hour+50*time.Second) // ends before the run does, so that no second one starts

		assert.Equal(t, "1h", tt.finish())
		assert.Equal(t, 1, tt.logged("the trace's Job callback panicked"))
	})
}

func TestEveryWarnsOfFailingMarksOnlyOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt, d := hourlyTimetable(t), newDistantMasters(t)
		d.fail(errRequestLost, func(r *transport.Request) bool { return strings.HasPrefix(r.Name, "job@") })
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Second)
		defer cancel()

		require.ErrorIs(t, d.client().Every(ctx, "job", time.Second, 0, idleJob), context.DeadlineExceeded)

		assert.Equal(t, 3, tt.logged("cannot take a job's period"))
		assert.Zero(t, tt.logged("also needs the keys"), "the cause is not a permission")
	})
}

// The first turn of the period fails, and the run follows within the minute.
func TestEveryWarnsOfARefusedRecordSoonAfterAnotherWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt, d := hourlyTimetable(t), newDistantMasters(t)
		d.fail(errRequestLost, func(r *transport.Request) bool {
			return strings.HasPrefix(r.Name, "job@") && time.Since(tt.start).Truncate(time.Second) == time.Hour
		})
		d.fail(serverError("NOPERM no permissions to access a key"), func(r *transport.Request) bool { return r.Name == "job@last-run" })

		d.serveHourly(90*time.Minute, idleJob)

		assert.Equal(t, 1, tt.logged("cannot take a job's period"))
		assert.Equal(t, 1, tt.logged("cannot record a job's run"))
	})
}

func TestEveryNamesTheKeysThatItsUserLacks(t *testing.T) {
	for want, patterns := range map[string]string{
		"cannot take a job's period": "~job ~{job}*",
		"cannot record a job's run":  "~job ~{job}* ~job@2* ~{job@2*",
	} {
		t.Run(want, func(t *testing.T) {
			log, c := captureDefaultLog(t), startServers(t, 1)
			c.run("ACL SETUSER jobs on >secret &* +@all ~quorumlock:* " + patterns)
			ctx, cancel := context.WithCancel(bounded(t))
			client := c.connectAs("jobs:secret")
			var serving sync.WaitGroup
			defer serving.Wait()
			defer cancel()

			serving.Go(func() { assert.ErrorIs(t, client.Every(ctx, "job", time.Second, 0, idleJob), context.Canceled) })

			eventually(t, "the warning", func() bool { return strings.Contains(logText(log), want) })
			assert.Contains(t, logText(log), "also needs the keys job@* and {job@*")
		})
	}
}

// A go statement drops the call's result.
func TestJobWithBadArgumentsIsLoggedAndTraced(t *testing.T) {
	for cause, call := range map[string]func(*redlock.Client) error{
		"period 0s": func(c *redlock.Client) error { return c.Every(t.Context(), "job", 0, 0, idleJob) },
		"6 fields":  func(c *redlock.Client) error { return c.Cron(t.Context(), "job", "0 0 3 * * *", time.UTC, idleJob) },
		"is nil":    func(c *redlock.Client) error { return c.Cron(t.Context(), "job", "@daily", nil, idleJob) },
		"drain -1s": func(c *redlock.Client) error {
			return c.Cron(t.Context(), "job", "@daily", time.UTC, idleJob, redlock.WithDrain(-time.Second))
		},
		"not between": func(c *redlock.Client) error {
			return c.Cron(t.Context(), "job", "@daily", time.UTC, idleJob, redlock.WithDrain(redlock.NoLimit))
		},
		"drain": func(c *redlock.Client) error { // without a unit
			return c.Cron(t.Context(), "job", "@daily", time.UTC, idleJob, redlock.WithDrain(30))
		},
	} {
		t.Run(cause, func(t *testing.T) {
			log := captureDefaultLog(t)
			var traced []error
			masters, client := clientInMemory(t, redlock.WithTrace(&redlock.Trace{
				Job: func(_ string, _ time.Time, _ time.Duration, err error) { traced = append(traced, err) },
			}))

			err := call(client)

			require.ErrorIs(t, err, redlock.ErrInvalid)
			require.ErrorContains(t, err, cause)
			assert.Regexp(t, `^level=ERROR msg="redlock: a periodic job will never run" name=job err=.*`+cause, logText(log))
			require.Len(t, traced, 1)
			require.ErrorIs(t, traced[0], redlock.ErrInvalid)
			require.ErrorIs(t, traced[0], redlock.ErrNotRun)
			assert.Empty(t, masters.sent)
		})
	}
}

func TestEveryOnAClosedClientLogsNothing(t *testing.T) {
	log := captureDefaultLog(t)
	_, client := clientInMemory(t)
	require.NoError(t, client.Close())

	require.ErrorIs(t, client.Every(t.Context(), "job", time.Hour, 0, idleJob), redlock.ErrClosed)

	assert.Empty(t, logText(log))
}

// Code that skips its work after ErrHeld would otherwise skip it in every run.
func TestJobCannotTakeItsOwnLockForAnotherHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := hourlyTimetable(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		results := map[string]error{}

		err := tt.Every(ctx, "job", time.Hour, 0, func(ctx context.Context, _ time.Time) error {
			defer cancel()
			results["Do"] = tt.Do(ctx, "job", doNothing, redlock.WithMaxWait(0))
			results["Acquire"] = errorOf(tt.Acquire(ctx, "job"))
			results["TryAcquire"] = errorOf(tt.TryAcquire(ctx, "job"))
			results["AcquireAll"] = errorOf(tt.AcquireAll(ctx, []string{"job", "other"}, redlock.WithMaxWait(0)))
			assert.NoError(t, tt.Do(ctx, "job", doNothing, redlock.WithReentrant()))
			return nil
		})

		require.ErrorIs(t, err, context.Canceled)
		require.Len(t, results, 4)
		for call, err := range results {
			require.ErrorIs(t, err, redlock.ErrInvalid, call)
			assert.NotErrorIs(t, err, redlock.ErrHeld, call)
		}
	})
}

// shortDuration omits the zero minutes and seconds of d.
func shortDuration(d time.Duration) string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(fmt.Sprint(d))
}
