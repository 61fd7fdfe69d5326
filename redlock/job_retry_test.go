package redlock_test

import (
	"context"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// The wrong variants that these tests catch are in chaos/internal/mutants/jobs.txt.

const logsRetry = "a periodic job will be retried"

func failingJob(context.Context, time.Time) error { return errCaller }

// failsAtFirst returns a job that makes the given attempt in its first n runs, and then succeeds.
func failsAtFirst(n int32, attempt periodicJob) periodicJob {
	var runs atomic.Int32
	return func(ctx context.Context, due time.Time) error {
		if runs.Add(1) > n {
			return nil
		}
		return attempt(ctx, due)
	}
}

func TestEveryRetriesARunUntilItSucceedsOrMustStop(t *testing.T) {
	const s, m, h = time.Second, time.Minute, time.Hour
	twice := func(tt *timetable) { tt.call(0, 90*m); tt.call(0, 90*m) }
	for name, c := range map[string]struct {
		retries          int
		job              periodicJob
		plan             func(*timetable)
		runs             string
		warnings, errors int
	}{
		"a success":     {retries: 3, job: idleJob, plan: twice, runs: "1h"},
		"an error":      {retries: 3, job: failsAtFirst(2, failingJob), plan: twice, runs: "1h 1h+10s 1h+30s", warnings: 2},
		"no retry left": {retries: 2, job: failingJob, plan: twice, runs: "1h 1h+10s 1h+30s", warnings: 2, errors: 1},
		"a panic": {
			retries: 1, job: failsAtFirst(1, func(context.Context, time.Time) error { panic("bug") }),
			plan: twice, runs: "1h 1h+10s", warnings: 1,
		},
		"a deploy": {
			retries: 1, job: failsAtFirst(1, sleepingJob(h)),
			plan: func(tt *timetable) { tt.call(0, 61*m); tt.call(65*m, 90*m) }, runs: "1h 1h+5m", warnings: 1,
		},
		"an outage of the masters": {
			retries: 1, job: failsAtFirst(1, failingJob),
			plan: func(tt *timetable) { tt.call(0, 90*m, redlock.WithRetry(s/2, s/2)); tt.outage(h+5*s, 70*m) }, runs: "1h 1h+10m", warnings: 1,
		},
		"the end of the period": {
			retries: math.MaxInt, job: failingJob,
			plan: func(tt *timetable) { tt.period = 10 * s; tt.call(s, 19*s+s/2) },
			runs: "10s 10s+1s 10s+2s 10s+3s 10s+4s 10s+5s 10s+6s 10s+7s 10s+8s 10s+9s", warnings: 9, errors: 1,
		},
		"no instance until the period ends": {
			retries: 1, job: failsAtFirst(1, failingJob),
			plan: func(tt *timetable) { tt.call(0, h+s); tt.call(121*m, 130*m); tt.call(121*m, 130*m) }, runs: "1h 2h+1m", warnings: 1, errors: 1,
		},
		"a rollback of the option": {
			job: failingJob,
			plan: func(tt *timetable) {
				tt.opts = nil
				tt.call(0, h+s, redlock.WithJobRetries(1))
				tt.call(h+3*s, 62*m)
			},
			runs: "1h", warnings: 1, errors: 1,
		},
		"a new schedule": {
			retries: 1, job: failsAtFirst(1, failingJob),
			plan: func(tt *timetable) { tt.call(0, h+s); tt.period = 24 * h; tt.call(61*m, 90*m) }, runs: "1h 1h+1m", warnings: 1,
		},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			tt := hourlyTimetable(t)
			tt.job, tt.opts = c.job, []redlock.Option{redlock.WithJobRetries(c.retries)}
			c.plan(tt)

			assert.Equal(t, c.runs, tt.finish())
			assert.Equal(t, c.warnings, tt.logged(`level=WARN msg="redlock: `+logsRetry))
			assert.Equal(t, c.errors, tt.logged(`level=ERROR msg="redlock: `+logsFailure))
		}))
	}
}

func TestEveryRetriesOnlyIfBothInstancesHaveRetries(t *testing.T) {
	with, without := redlock.WithJobRetries(3), redlock.WithJobRetries(0)
	for name, opts := range map[string][2]redlock.Option{"deployed": {without, with}, "removed": {with, without}} {
		for end, job := range map[string]func(*process) periodicJob{
			"failure":   func(*process) periodicJob { return failingJob },
			"crash":     func(p *process) periodicJob { return p.crashesAfter(time.Second) },
			"no-record": func(p *process) periodicJob { return p.crashesAfter(0) },
		} {
			t.Run(name+"-"+end, inBubble(func(t *testing.T) {
				captureDefaultLog(t)
				d := newDistantMasters(t)
				first := d.process()
				first.serve(time.Hour+5*time.Second, job(first), opts[0])

				d.process().serve(30*time.Minute, idleJob, opts[1])

				assert.EqualValues(t, 1, d.runs.Load())
			}))
		}
	}
}

func TestEveryRefusesANegativeNumberOfRetries(t *testing.T) {
	captureDefaultLog(t)
	_, client := clientInMemory(t)

	assert.ErrorIs(t, client.Every(t.Context(), "job", time.Hour, 0, idleJob, redlock.WithJobRetries(-1)), redlock.ErrInvalid)
}

// A process is an instance of an hourly job whose requests can be lost.
type process struct {
	*distantMasters
	crashed atomic.Bool

	// loses selects further requests that do not arrive at a master.
	loses func(master int, r *transport.Request) bool
}

func (d *distantMasters) process() *process {
	return &process{distantMasters: d, loses: func(int, *transport.Request) bool { return false }}
}

// crashesAfter returns a job that ends its process, including the requests that are still on their way.
func (p *process) crashesAfter(d time.Duration) periodicJob {
	return func(context.Context, time.Time) error {
		time.Sleep(d)
		p.crashed.Store(true)
		return errCaller
	}
}

// serve runs the process for the given time.
func (p *process) serve(length time.Duration, job periodicJob, opts ...redlock.Option) {
	var links []transport.Master
	for i, master := range p.links {
		shared := master.(*fake.Link)
		links = append(links, &fake.Link{Master: shared.Master, Clock: shared.Clock, Route: shared.Route, Run: func(r *transport.Request) transport.Reply {
			if p.crashed.Load() || p.loses(i, r) {
				return transport.Reply{Err: errRequestLost}
			}
			return shared.Run(r)
		}})
	}
	client, err := inject.NewOver(links, redlock.WithClock(clock.Runtime()), redlock.WithRetry(time.Second, 2*time.Second))
	if !assert.NoError(p.t, err) {
		return
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(p.t.Context(), length)
	defer cancel()
	assert.ErrorIs(p.t, client.Every(ctx, "job", time.Hour, 0, func(ctx context.Context, due time.Time) error {
		p.runs.Add(1)
		return job(ctx, due)
	}, opts...), context.DeadlineExceeded)
}

// withProcesses runs n processes until ten minutes into the first period that has a run.
func withProcesses(t *testing.T, n int, serve func(i int, p *process, length time.Duration)) *distantMasters {
	d := newDistantMasters(t)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { serve(i, d.process(), 70*time.Minute) })
	}
	all.Wait()
	return d
}

func TestEveryLetsAJobCrashOnlyOneProcessForEachRun(t *testing.T) {
	for name, after := range map[string]time.Duration{"at-once": 0, "later": time.Second} {
		t.Run(name, inBubble(func(t *testing.T) {
			captureDefaultLog(t)

			d := withProcesses(t, 6, func(_ int, p *process, length time.Duration) {
				p.serve(length, p.crashesAfter(after), redlock.WithJobRetries(2))
			})

			assert.EqualValues(t, 3, d.runs.Load())
			assert.Equal(t, keyspace.Abandoned, d.lastRun().Result)
			assert.Zero(t, d.lastRun().RetryAt)
		}))
	}
}

func isRecordOf(result keyspace.Result, r *transport.Request) bool {
	return r.Op == transport.OpRecord && keyspace.ParseRun(r.Value).Result == result
}

// The record of the success does not arrive for 5 s. Meanwhile, the other instance takes the run for abandoned.
func TestEveryRetriesNoSuccessThatHasMetAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		captureDefaultLog(t)
		recovery := time.Now().Add(time.Hour + 5*time.Second)

		d := withProcesses(t, 2, func(_ int, p *process, length time.Duration) {
			p.loses = func(_ int, r *transport.Request) bool {
				return isRecordOf(keyspace.Succeeded, r) && time.Now().Before(recovery)
			}
			p.serve(length, idleJob, redlock.WithJobRetries(3))
		})

		assert.EqualValues(t, 1, d.runs.Load())
		assert.Equal(t, keyspace.Succeeded, d.lastRun().Result)
	})
}

// For two minutes, only one master receives the count of the retry.
func TestEveryUsesUpNoRetryThatItCannotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		captureDefaultLog(t)
		recovery, job := time.Now().Add(62*time.Minute), failsAtFirst(1, failingJob)

		d := withProcesses(t, 2, func(_ int, p *process, length time.Duration) {
			p.loses = func(master int, r *transport.Request) bool {
				return master > 0 && isRecordOf(keyspace.Running, r) && time.Now().Before(recovery)
			}
			p.serve(length, job, redlock.WithJobRetries(1))
		})

		assert.EqualValues(t, 2, d.runs.Load())
		assert.Equal(t, keyspace.Succeeded, d.lastRun().Result)
		assert.True(t, d.lastRun().Started.After(recovery))
	})
}

// A new instance then takes the job for a new one.
func TestEveryRetriesARunThatAllMastersHaveLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		captureDefaultLog(t)
		job := failsAtFirst(1, failingJob)

		d := withProcesses(t, 2, func(i int, p *process, length time.Duration) {
			if i == 1 {
				time.Sleep(time.Hour + time.Second)
				p.mu.Lock()
				for _, m := range p.masters {
					m.Clear()
				}
				p.mu.Unlock()
				length = time.Second
			}
			p.serve(length, job, redlock.WithJobRetries(1))
		})

		assert.EqualValues(t, 2, d.runs.Load())
	})
}

func TestEveryReportsARetryThatTheMastersHaveLostWithItsPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := captureDefaultLog(t)
		d, began := newDistantMasters(t), time.Now()
		p := d.process()
		p.loses = func(int, *transport.Request) bool {
			return time.Since(began) > time.Hour+time.Second && time.Since(began) < 2*time.Hour
		}
		time.AfterFunc(90*time.Minute, func() { d.restartEmpty(0, 1, 2, 3, 4) })

		p.serve(125*time.Minute, failsAtFirst(1, failingJob), redlock.WithJobRetries(1))

		assert.Equal(t, 1, strings.Count(logText(log), "its period ended before retry 1"))
	})
}

// The first attempt for the mark gets no replies, and its keys stay for 5 s.
func TestEveryTakesNoFailedAttemptForAnAbandonedRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := captureDefaultLog(t)
		d, mark := newDistantMasters(t), "job@2000-01-01T01:00:00Z"
		time.AfterFunc(time.Hour-time.Second, func() {
			l := mustAcquire(t, d.client(), mark, redlock.WithOwner(keyspace.OwnerWithRetries("web-3")))
			time.Sleep(6 * time.Second)
			mustRelease(t, l)
		})

		d.process().serve(70*time.Minute, idleJob, redlock.WithJobRetries(1))

		assert.Equal(t, keyspace.Succeeded, d.lastRun().Result)
		assert.Zero(t, d.lastRun().Retry)
		assert.NotContains(t, logText(log), logsRetry)
	})
}

func TestEveryPromisesNoRetryIfItsUserMayNotUseTheRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := captureDefaultLog(t)
		d := newDistantMasters(t)
		d.refuseRecord()

		d.process().serve(70*time.Minute, failingJob, redlock.WithJobRetries(3))

		require.EqualValues(t, 1, d.runs.Load())
		assert.Equal(t, 1, strings.Count(logText(log), logsFailure))
		assert.Contains(t, logText(log), "cannot record a job's run")
	})
}
