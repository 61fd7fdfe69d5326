package redlock_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// These tests cover a job whose marks are lost or revoked.

// restartEmpty restarts masters one after another, with the manual's pause.
func (d *distantMasters) restartEmpty(masters ...int) {
	for _, i := range masters {
		d.mu.Lock()
		d.masters[i].RestartEmpty()
		d.mu.Unlock()
		time.Sleep(redlock.DefaultTTL + 3*time.Second)
	}
}

// fail makes the given masters, or else all, answer the requests that match with err. It must be called before the
// first client is created.
func (d *distantMasters) fail(err error, matches func(*transport.Request) bool, masters ...int) {
	for i, master := range d.links {
		if masters != nil && !slices.Contains(masters, i) {
			continue
		}
		link := master.(*fake.Link)
		run := link.Run
		link.Run = func(r *transport.Request) transport.Reply {
			if matches(r) {
				return transport.Reply{Err: err}
			}
			return run(r)
		}
	}
}

// serveHourly runs a new instance of an hourly job for the given time.
func (d *distantMasters) serveHourly(length time.Duration, job periodicJob) {
	ctx, cancel := context.WithTimeout(d.t.Context(), length)
	defer cancel()
	assert.ErrorIs(d.t, d.client().Every(ctx, "job", time.Hour, 0, job), context.DeadlineExceeded)
}

func TestEveryRepeatsNoPeriodWhoseMarkOneMasterStillHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		captureDefaultLog(t)
		d, runs := newDistantMasters(t), 0
		count := func(context.Context, time.Time) error { runs++; return nil }
		d.refuseRecord()
		d.serveHourly(70*time.Minute, count)

		for _, m := range d.masters[:4] {
			m.Clear()
		}
		d.serveHourly(10*time.Minute, count)

		assert.Equal(t, 1, runs)
	})
}

// refuseRecord leaves the job only its marks, as for a Redis user that may not use the record's key.
func (d *distantMasters) refuseRecord() {
	d.fail(serverError("NOPERM no permissions to access a key"), func(r *transport.Request) bool { return r.Name == "job@last-run" })
}

func TestEveryRunsAPeriodLateByTheMarkOfThePreviousOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt, d := hourlyTimetable(t), newDistantMasters(t)
		d.refuseRecord()
		d.serveHourly(70*time.Minute, tt.record)
		time.Sleep(108*time.Minute + time.Second/2)

		d.serveHourly(time.Minute, tt.record)

		assert.Equal(t, "1h 2h+58m", tt.finish())
	})
}

func TestEveryRepeatsNoRunDuringWhichAllMastersLoseTheirData(t *testing.T) {
	for name, lose := range map[string]func(*distantMasters){
		"rolling-restart": func(d *distantMasters) { d.restartEmpty(0, 1, 2, 3, 4) },
		"short-run": func(d *distantMasters) {
			time.Sleep(100 * time.Millisecond) // the other instance has lost the race, and pauses
			d.mu.Lock()
			defer d.mu.Unlock()
			for _, m := range d.masters {
				m.Clear()
			}
		},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			captureDefaultLog(t)
			d, runs := newDistantMasters(t), 0
			job := func(context.Context, time.Time) error {
				if runs++; runs == 1 {
					lose(d)
				}
				return nil
			}

			var instances sync.WaitGroup
			for range 2 {
				instances.Go(func() { d.serveHourly(90*time.Minute, job) })
			}
			instances.Wait()

			assert.Equal(t, 1, runs)
		}))
	}
}

// The instance's clock is fast, so it wakes up while the period that it has run is still current.
func TestEveryRepeatsNoPeriodOfItsOwnAfterAllMastersLoseTheirData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt, d := hourlyTimetable(t), newDistantMasters(t)
		fast := clock.NewSkewed(clock.Runtime())
		require.NoError(t, fast.SetRate(1.005))
		client, err := inject.NewOver(d.links, redlock.WithClock(fast))
		require.NoError(t, err)
		defer client.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Minute)
		defer cancel()
		tt.at(90*time.Minute, func() { d.restartEmpty(0, 1, 2, 3, 4) })

		require.ErrorIs(t, client.Every(ctx, "job", time.Hour, 0, tt.record), context.DeadlineExceeded)

		assert.Equal(t, "1h 2h", tt.finish())
	})
}

// The last master has missed the mark's release, but has the record of the run.
func TestEveryRepeatsNoPeriodWhoseOnlyMarkWasNeverReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		captureDefaultLog(t)
		d, runs := newDistantMasters(t), 0
		d.fail(errRequestLost, func(r *transport.Request) bool {
			return r.Op == transport.OpRelease && r.Name == "job@2000-01-01T01:00:00Z"
		}, 4)
		count := func(context.Context, time.Time) error { runs++; return nil }
		d.serveHourly(70*time.Minute, count)

		d.restartEmpty(0, 1, 2, 3)
		d.serveHourly(10*time.Minute, count)

		assert.Equal(t, 1, runs)
	})
}

// The masters crash after the run, and load snapshots from before it.
func TestEveryRepeatsARunThatASnapshotLacksOnlyWithRetries(t *testing.T) {
	for retries, wantReports := range []string{"1h skipped", "1h ok"} {
		synctest.Test(t, func(t *testing.T) {
			captureDefaultLog(t)
			d := newDistantMasters(t)
			d.serveHourly(30*time.Minute, idleJob)
			snapshot := d.lastRun().Request("job", day)
			d.serveHourly(40*time.Minute, idleJob)
			d.restartEmpty(0, 1, 2, 3, 4)
			for _, link := range d.links {
				link.(*fake.Link).Run(new(snapshot))
			}
			reports, trace := traceJobs()
			reports.start = time.Now().Truncate(day)

			d.process().serve(10*time.Minute, idleJob, trace, redlock.WithJobRetries(retries))

			assert.Equal(t, wantReports, reports.String())
		})
	}
}

// The new instance cannot tell this from a first deployment, so the one that has waited must report it.
func TestEveryReportsAPeriodThatANewInstanceSkipsAfterDataLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		captureDefaultLog(t)
		reports, trace := traceJobs()
		d := newDistantMasters(t)
		ctx, cancel := context.WithTimeout(t.Context(), 190*time.Minute)
		defer cancel()
		isLate := &redlock.Trace{Acquiring: func(context.Context, string) func(redlock.Token, error) {
			if time.Now().UTC().Hour() == 2 {
				d.restartEmpty(0, 1, 2, 3, 4)
				d.serveHourly(time.Minute, idleJob)
			}
			return nil
		}}

		err := d.client(trace).Every(ctx, "job", time.Hour, 0, idleJob, redlock.WithTrace(isLate))

		require.ErrorIs(t, err, context.DeadlineExceeded)
		assert.Equal(t, "1h ok, 2h skipped, 3h ok", reports.String())
	})
}

// The lock expires while the instance takes the period's mark. Another instance may have the lock by then.
func TestEveryStartsNoRunWithoutItsLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt, d := hourlyTimetable(t), newDistantMasters(t)
		d.fail(errRequestLost, func(r *transport.Request) bool { return r.Op == transport.OpExtend && r.Name == "job" })
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Minute)
		defer cancel()
		pausesOnce := redlock.WithTrace(&redlock.Trace{Granted: func(_ string, _ redlock.Token, took time.Duration) {
			const validity = 9898 * time.Millisecond // the default TTL, less the allowance for drift
			if time.Since(tt.start).Truncate(time.Second) == time.Hour {
				time.Sleep(validity - took - time.Millisecond)
			}
		}})

		require.ErrorIs(t, d.client().Every(ctx, "job", time.Hour, 0, tt.record, pausesOnce), context.DeadlineExceeded)

		assert.Equal(t, "1h+10s", tt.finish(), "the next turn runs the period")
		assert.Zero(t, tt.logged(logsFailure))
	})
}

// The instance has settled a period that lies a year ahead of the corrected clocks.
func TestEveryContinuesAfterTheMastersClocksAreCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := hourlyTimetable(t)
		var mu sync.Mutex
		master := fake.New(0, &mu, func() time.Time {
			if time.Since(tt.start) < 30*time.Minute {
				return time.Now().AddDate(1, 0, 0)
			}
			return time.Now()
		})
		client, err := inject.NewOver([]transport.Master{&fake.Link{Master: master, Run: func(r *transport.Request) transport.Reply {
			mu.Lock()
			defer mu.Unlock()
			return master.Run(r)
		}}}, redlock.WithClock(clock.Runtime()))
		require.NoError(t, err)
		defer client.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Minute)
		defer cancel()
		time.AfterFunc(30*time.Minute, func() { mu.Lock(); master.Clear(); mu.Unlock() })

		require.ErrorIs(t, client.Every(ctx, "job", time.Hour, 0, tt.record), context.DeadlineExceeded)

		assert.Equal(t, "1h 2h", tt.finish())
	})
}

func TestEveryRepeatsNoPeriodWhoseMarkIsRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := hourlyTimetable(t)
		tt.call(0, 70*time.Minute)
		tt.at(75*time.Minute, func() {
			status, err := tt.Status(t.Context(), "job@2000-01-01T01:00:00Z")
			assert.NoError(t, err)
			assert.NoError(t, tt.Revoke(t.Context(), status.Holders))
		})
		tt.call(80*time.Minute, 90*time.Minute)

		assert.Equal(t, "1h", tt.finish())
	})
}

// No mark can last longer than a year.
func TestCronRunsAYearlyJobAfterARestartAcrossItsDueTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := hourlyTimetable(t)
		var years []int
		serve := func(from, to time.Time) {
			time.Sleep(time.Until(from))
			ctx, cancel := context.WithDeadline(t.Context(), to)
			defer cancel()
			err := tt.NewClient().Cron(ctx, "job", "@yearly", time.UTC, func(_ context.Context, due time.Time) error {
				years = append(years, due.Year())
				return nil
			})
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		newYear := func(year int) time.Time { return time.Date(year, time.January, 1, 0, 0, 0, 0, time.UTC) }

		serve(newYear(2004).Add(-time.Hour), newYear(2004).Add(time.Hour))
		serve(newYear(2005).Add(-2*time.Hour), newYear(2005).Add(-time.Hour)) // the 366th day
		serve(newYear(2005).Add(time.Hour), newYear(2005).Add(2*time.Hour))
		serve(newYear(2006).Add(2*time.Hour), newYear(2006).Add(3*time.Hour))

		assert.Equal(t, []int{2004, 2005, 2006}, years)
	})
}

func TestEveryWaitsOnlyATenthOfItsPeriodForAStalledMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		captureDefaultLog(t)
		d := newDistantMasters(t)
		d.stall(4)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second+time.Second/2)
		defer cancel()
		runs := 0

		var instances sync.WaitGroup
		for range 3 {
			instances.Go(func() {
				d.client().Every(ctx, "job", time.Second, 0, func(_ context.Context, due time.Time) error {
					runs++
					assert.Less(t, time.Since(due), 500*time.Millisecond)
					return nil
				})
			})
		}
		instances.Wait()

		assert.Equal(t, 10, runs)
	})
}
