package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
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
	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func TestEveryRunsTheRightPeriods(t *testing.T) {
	const s, m, h, day = time.Second, time.Minute, time.Hour, 24 * time.Hour
	for _, c := range []struct {
		name            string
		plan            func(*timetable)
		runs            string
		skipped, missed int // log lines
	}{
		{"first deployment", func(tt *timetable) { tt.call(m, 150*m); tt.call(m, 150*m) }, "1h 2h", 1, 0},
		{"called as a period begins", func(tt *timetable) { tt.call(0, 90*m) }, "1h", 1, 0},
		{"daily with an offset", func(tt *timetable) {
			tt.period, tt.offset = day, 3*h
			tt.call(0, 3*day)
		}, "3h 27h 51h", 1, 0},
		{"weeks begin on Monday", func(tt *timetable) { tt.period = 7 * day; tt.call(0, 10*day) }, "48h 216h", 1, 0},
		{"shortest period", func(tt *timetable) {
			tt.period = s
			tt.call(0, 3*s+s/2)
			tt.call(0, 3*s+s/2)
		}, "1s 2s 3s", 1, 0},
		{"restart after a run", func(tt *timetable) { tt.call(30*m, 61*m); tt.call(62*m, 130*m) }, "1h 2h", 1, 0},
		{"restart after a run with a limit", func(tt *timetable) {
			tt.opts = []redlock.Option{redlock.WithAutoExtend(m)}
			tt.call(30*m, 61*m)
			tt.call(110*m, 130*m)
		}, "1h 2h", 1, 0},
		{"restart across a beginning", func(tt *timetable) {
			tt.call(0, 59*m)
			tt.call(119*m, 130*m)
		}, "1h+59m 2h", 1, 0},
		{"crash loop", func(tt *timetable) {
			for at := 10 * m; at < 3*h; at += 20 * m {
				tt.call(at, at+s)
			}
		}, "1h+10m 2h+10m", 1, 0},
		{"no caller for a whole period", func(tt *timetable) {
			tt.call(0, 70*m)
			tt.call(190*m, 250*m)
		}, "1h 4h", 2, 0},
		{"previous mark on one answering master", func(tt *timetable) {
			tt.outage(0, 2*m, 0, 1)
			tt.call(m, 3*m)
			tt.outage(61*m, 63*m, 2, 3)
			tt.call(62*m, 63*m)
		}, "1h+2m", 1, 0},
		{"waiting through an outage at the first beginning", func(tt *timetable) {
			tt.outage(58*m, 61*m)
			tt.call(59*m, 70*m)
		}, "1h+1m", 0, 1},
		{"outage of several periods", func(tt *timetable) {
			tt.period = m
			tt.call(0, 5*m+s)
			tt.outage(90*s, 270*s, 0, 1, 2)
		}, "1m 4m+30s 5m", 1, 1},
		{"long job", func(tt *timetable) {
			tt.period = m
			tt.job = func(ctx context.Context, _ time.Time) error { return clock.Runtime().Sleep(ctx, 140*s) }
			tt.call(0, 350*s)
			tt.call(0, 350*s)
		}, "1m 3m+20s 5m+40s", 1, 2},
		{"dead holder", func(tt *timetable) {
			tt.call(0, 70*m)
			tt.at(h-4*s, func() { assert.NoError(tt.t, errorOf(tt.TryAcquire(tt.t.Context(), "job"))) })
		}, "1h+6s", 1, 0},
		{"after a loop with a minimum hold", func(tt *timetable) {
			tt.at(h, func() {
				assert.NoError(tt.t, tt.Do(tt.t.Context(), "job", doNothing, redlock.WithMinHold(30*s)))
			})
			tt.call(h+s, 130*m)
		}, "2h", 1, 0},
		{"failed attempt's key", func(tt *timetable) {
			tt.call(0, 70*m)
			tt.at(h-5*s, func() {
				assert.NoError(tt.t, errorOf(tt.TryAcquire(tt.t.Context(), "job@2000-01-01T01:00:00Z")))
			})
		}, "1h+7s", 1, 0},
		{"client's options", func(tt *timetable) {
			tt.call(0, 61*m, redlock.WithShared(), redlock.WithMaxWait(0), redlock.WithRejoinDelay(m))
			tt.call(62*m, 121*m, redlock.WithSlots(3), redlock.WithFenceRetention(m), redlock.WithReentrant())
			tt.call(122*m, 241*m, redlock.WithMinHold(22*h), redlock.WithBackgroundRelease())
		}, "1h 2h 3h 4h", 1, 0},
	} {
		t.Run(c.name, inBubble(func(t *testing.T) {
			tt := hourlyTimetable(t)
			c.plan(tt)

			assert.Equal(t, c.runs, tt.finish())
			assert.Equal(t, c.skipped, tt.logged(logsFirstRun))
			assert.Equal(t, c.missed, tt.logged(logsMissed))
		}))
	}
}

// The instance's clocks stop during the pause, so its lease still seems valid when the mark has expired.
func TestEverySkipsAPeriodThatEndedDuringAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := hourlyTimetable(t)
		local := clock.NewSkewed(clock.Runtime())
		pause := &redlock.Trace{Granted: func(string, redlock.Token, time.Duration) {
			if time.Since(tt.start) == time.Hour {
				assert.NoError(t, local.SetRate(1e-6))
				time.Sleep(150 * time.Minute)
				assert.NoError(t, local.SetRate(1))
			}
		}}
		tt.call(0, 250*time.Minute, redlock.WithClock(local), redlock.WithTrace(pause))
		tt.call(61*time.Minute, 250*time.Minute)

		assert.Equal(t, "1h+1m 2h 3h 4h", tt.finish())
		assert.False(t, tt.Held("job@2000-01-01T01:00:00Z"), "a mark without a run must not stay")
	})
}

// The pause makes the instance's estimate of every master's time too early. With two masters down and
// one far behind, the two right replies cannot correct the median of all five.
func TestEveryTrustsNoOldTimeOfAMasterThatIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := hourlyTimetable(t)
		var mu sync.Mutex
		var masters []*fake.Master
		for i, wrongBy := range []time.Duration{-24 * time.Hour, 0, 0, 0, 0} {
			masters = append(masters, fake.New(i, &mu, func() time.Time { return time.Now().Add(wrongBy) }))
		}
		serve := func(local clock.Clock, opts ...redlock.Option) {
			var links []transport.Master
			for i, m := range masters {
				links = append(links, &fake.Link{
					Master: m, Clock: local,
					Route: func(time.Duration) fake.Trip { return fake.Trip{There: 1, Back: 1} },
					Run: func(r *transport.Request) transport.Reply {
						if i >= 3 && time.Since(tt.start) > 90*time.Minute {
							return transport.Reply{Err: errReplyLost}
						}
						mu.Lock()
						defer mu.Unlock()
						return m.Run(r)
					},
				})
			}
			client, err := inject.NewOver(links, append(opts, redlock.WithClock(local))...)
			if assert.NoError(t, err) {
				defer client.Close()
				ctx, cancel := context.WithDeadline(t.Context(), tt.start.Add(230*time.Minute))
				defer cancel()
				assert.ErrorIs(t, client.Every(ctx, "job", time.Hour, 0, tt.record), context.DeadlineExceeded)
			}
		}
		local := clock.NewSkewed(clock.Runtime())
		pause := &redlock.Trace{Granted: func(string, redlock.Token, time.Duration) {
			if time.Since(tt.start).Round(time.Minute) == time.Hour {
				time.Sleep(time.Millisecond) // for the other masters' replies
				assert.NoError(t, local.SetRate(1e-6))
				time.Sleep(150 * time.Minute)
				assert.NoError(t, local.SetRate(1))
			}
		}}

		tt.at(time.Minute, func() { serve(local, redlock.WithTrace(pause)) })
		tt.at(61*time.Minute, func() { serve(clock.Runtime()) })

		assert.Equal(t, "1h+1m 2h 3h", tt.finish())
	})
}

func TestEveryLogsAJobThatMustStopWhileItStillRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := hourlyTimetable(t)
		tt.opts = []redlock.Option{redlock.WithAutoExtend(time.Minute)}
		tt.job = func(context.Context, time.Time) error {
			time.Sleep(2 * time.Minute) // ignores its context
			assert.Equal(t, 1, tt.logged("a periodic job has lost its lock, and must stop"))
			return nil
		}

		tt.call(0, 90*time.Minute)

		assert.Equal(t, "1h", tt.finish())
	})
}

func TestEveryRefusesBadInput(t *testing.T) {
	type call struct {
		ctx            context.Context
		name           string
		period, offset time.Duration
		job            periodicJob
		opts           []redlock.Option
	}
	with := func(opt redlock.Option) func(*call) { return func(c *call) { c.opts = []redlock.Option{opt} } }
	inTransaction, end := lockctx.WithTransaction(t.Context())
	defer end()
	for want, change := range map[string]func(*call){
		"context is nil":           func(c *call) { c.ctx = nil },
		"inside a transaction":     func(c *call) { c.ctx = inTransaction },
		"name is empty":            func(c *call) { c.name = "" },
		"reserved":                 func(c *call) { c.name = "{job}:wait" },
		"maximum for a job is 491": func(c *call) { c.name = strings.Repeat("n", 492) },
		"job is nil":               func(c *call) { c.job = nil },
		"period 0s":                func(c *call) { c.period = 0 },
		"period 1.5s":              func(c *call) { c.period = 1500 * time.Millisecond },
		"period 745h":              func(c *call) { c.period = 745 * time.Hour },
		"offset -1s":               func(c *call) { c.offset = -time.Second },
		"offset 3ns":               func(c *call) { c.offset = 3 },
		"offset 1h":                func(c *call) { c.offset = time.Hour },
		"WithShared":               with(redlock.WithShared()),
		"WithSlots":                with(redlock.WithSlots(2)),
		"WithMinHold":              with(redlock.WithMinHold(time.Minute)),
		"WithMaxWait":              with(redlock.WithMaxWait(time.Minute)),
	} {
		t.Run(want, func(t *testing.T) {
			masters, client := clientInMemory(t)
			c := call{ctx: t.Context(), name: "job", period: time.Hour, job: idleJob}
			change(&c)

			err := client.Every(c.ctx, c.name, c.period, c.offset, c.job, c.opts...)

			require.ErrorIs(t, err, redlock.ErrInvalid)
			require.ErrorContains(t, err, want)
			assert.Empty(t, masters.sent)
		})
	}
}

func TestEveryRefusesToReenterItsLock(t *testing.T) {
	_, client := clientInMemory(t, redlock.WithReentrant())
	outer := mustAcquire(t, client, "job")

	require.ErrorIs(t, client.Every(outer.Context(), "job", time.Hour, 0, idleJob), redlock.ErrInvalid)
}

func TestEveryGivesTheJobOnlyItsLock(t *testing.T) {
	for _, name := range []string{"job", "{billing}:job", strings.Repeat("n", 491)} {
		synctest.Test(t, func(t *testing.T) {
			captureDefaultLog(t)
			var traced []string
			trace := &redlock.Trace{Acquiring: func(_ context.Context, name string) func(redlock.Token, error) {
				traced = append(traced, name)
				return nil
			}}
			locks := redlocktest.New(t, redlock.WithTrace(trace))
			ctx, cancel := context.WithCancel(t.Context())
			var carried []lockctx.Lock

			err := locks.Every(ctx, name, 31*24*time.Hour, 0, func(ctx context.Context, due time.Time) error {
				defer cancel()
				time.Sleep(time.Hour)
				assert.NoError(t, ctx.Err(), "a long job keeps its lock")
				assert.Equal(t, time.UTC, due.Location())
				carried = lockctx.Locks(ctx)
				return nil
			})

			require.ErrorIs(t, err, context.Canceled)
			require.Len(t, carried, 1)
			assert.Equal(t, name, carried[0].Name)
			assert.Equal(t, []string{name, name}, traced, "one turn per period, and no mark")
		})
	}
}

func TestEveryLogsAFailedRunAndContinues(t *testing.T) {
	for want, job := range map[string]func(context.Context, *timetable) error{
		errCaller.Error(): func(context.Context, *timetable) error { return errCaller },
		"job_test.go":     func(context.Context, *timetable) error { panic("the log must show the stack") },
		"expired":         func(ctx context.Context, _ *timetable) error { <-ctx.Done(); return ctx.Err() },
		redlock.ErrFinishedLate.Error(): func(_ context.Context, tt *timetable) error {
			tt.Expire("job")
			return nil
		},
	} {
		t.Run(want, inBubble(func(t *testing.T) {
			tt := hourlyTimetable(t)
			tt.job = func(ctx context.Context, _ time.Time) error { return job(ctx, tt) }
			tt.opts = []redlock.Option{redlock.WithAutoExtend(time.Minute)}
			tt.call(0, 150*time.Minute)
			tt.call(0, 150*time.Minute)

			assert.Equal(t, "1h 2h", tt.finish())
			assert.Equal(t, 2, tt.logged(logsFailure))
			assert.Contains(t, logText(tt.log), want)
		}))
	}
}

func TestEveryReleasesItsLockAfterGoexit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := hourlyTimetable(t)
		tt.job = func(context.Context, time.Time) error { runtime.Goexit(); return nil }
		tt.call(0, 5*time.Hour)

		assert.Equal(t, "1h", tt.finish())
		assert.False(t, tt.Held("job"))
		assert.Equal(t, 1, tt.logged("Goexit"))
	})
}

// distantMasters are five masters in a synctest bubble, with a round trip of 2 ms.
type distantMasters struct {
	t        *testing.T
	mu       sync.Mutex
	links    []transport.Master
	masters  []*fake.Master
	requests atomic.Int64
	runs     atomic.Int64 // of all processes
}

func newDistantMasters(t *testing.T) *distantMasters {
	d := &distantMasters{t: t}
	for i := range 5 {
		m := fake.New(i, &d.mu, time.Now)
		d.masters = append(d.masters, m)
		d.links = append(d.links, &fake.Link{
			Master: m, Clock: clock.Runtime(),
			Route: func(time.Duration) fake.Trip { return fake.Trip{There: time.Millisecond, Back: time.Millisecond} },
			Run: func(r *transport.Request) transport.Reply {
				d.requests.Add(1)
				d.mu.Lock()
				defer d.mu.Unlock()
				return m.Run(r)
			},
		})
	}
	return d
}

// stall makes a master lose all requests. It must be called before the first client is created.
func (d *distantMasters) stall(master int) {
	d.links[master].(*fake.Link).Route = func(time.Duration) fake.Trip { return fake.Trip{There: clock.Forever} }
}

func (d *distantMasters) client(opts ...redlock.Option) *redlock.Client {
	client, err := inject.NewOver(d.links, append(opts, redlock.WithClock(clock.Runtime()))...)
	require.NoError(d.t, err)
	d.t.Cleanup(func() { client.Close() })
	return client
}

// A mark's long hold must not lengthen the time for which an emptied master has no vote.
func TestEveryRunsSoonAfterTheMastersLoseTheirData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		captureDefaultLog(t)
		d := newDistantMasters(t)
		time.AfterFunc(time.Hour-time.Second, func() {
			d.mu.Lock()
			defer d.mu.Unlock()
			for _, m := range d.masters {
				m.RestartEmpty()
			}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Minute)
		defer cancel()
		var delays []time.Duration

		err := d.client().Every(ctx, "job", time.Hour, 0, func(_ context.Context, due time.Time) error {
			delays = append(delays, time.Since(due))
			return nil
		})

		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Len(t, delays, 1)
		assert.InDelta(t, 12, delays[0].Seconds(), 3)
	})
}

func TestEveryMarksEachPeriodOnRealMasters(t *testing.T) {
	captureDefaultLog(t)
	c := startMasters(t, 3)
	ctx, cancel := context.WithCancel(bounded(t))
	defer cancel()
	runs := make(chan time.Time)
	var all sync.WaitGroup
	for range 3 {
		client := c.client()
		all.Go(func() {
			assert.ErrorIs(t, client.Every(ctx, "job", time.Second, 0, func(ctx context.Context, due time.Time) error {
				select {
				case runs <- due:
				case <-ctx.Done():
				}
				return nil
			}), context.Canceled)
		})
	}

	first, second := <-runs, <-runs
	cancel()
	all.Wait()

	assert.True(t, second.After(first), "%v follows %v", second, first)
	mustFailToAcquire(t, c.client(), "job@"+first.Format(time.RFC3339), redlock.ErrHeld)
}

// The bubble fails the test if a goroutine is left.
func TestEveryStopsAtAnyPoint(t *testing.T) {
	captureDefaultLog(t)
	for _, want := range []error{context.Canceled, redlock.ErrClosed} {
		// The steps cover the sleep, each request of a turn, and the job.
		for after := -time.Millisecond / 2; after < 12*time.Millisecond; after += time.Millisecond {
			t.Run(fmt.Sprint(want, " ", after), inBubble(func(t *testing.T) {
				d := newDistantMasters(t)
				client, begins := d.client(), time.Now().Add(time.Hour)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				var closed atomic.Bool
				stop := cancel
				if errors.Is(want, redlock.ErrClosed) {
					stop = func() { client.Close(); closed.Store(true) }
				}
				time.AfterFunc(time.Hour+after, stop)
				runs := 0

				err := client.Every(ctx, "job", time.Hour, 0, func(ctx context.Context, _ time.Time) error {
					runs++
					<-ctx.Done()
					time.Sleep(100 * time.Millisecond)
					assert.False(t, closed.Load(), "Close must leave time for the release")
					return ctx.Err()
				}, redlock.WithDrain(0))

				require.ErrorIs(t, err, want)
				assert.Less(t, time.Since(begins), time.Second)
				next := d.client()
				time.Sleep(time.Second)
				mustRelease(t, mustTryAcquire(t, t.Context(), next, "job"))
				ctx, cancel = context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				err = next.Every(ctx, "job", time.Hour, 0, func(context.Context, time.Time) error {
					runs++
					return nil
				})
				require.ErrorIs(t, err, context.DeadlineExceeded)
				assert.Equal(t, 1, runs, "the next instance runs the period unless the first has")
			}))
		}
	}
}

func TestEverySendsNothingUntilTheNextPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		log := captureDefaultLog(t)
		d := newDistantMasters(t)
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 4*day)
		defer cancel()
		var all sync.WaitGroup
		defer all.Wait()
		for range 3 {
			client := d.client()
			all.Go(func() { assert.ErrorIs(t, client.Every(ctx, "job", day, 0, idleJob), context.DeadlineExceeded) })
		}

		for begins := start; begins.Sub(start) < 3*day; begins = begins.Add(day) {
			time.Sleep(time.Until(begins.Add(2 * time.Second))) // each instance takes its turn
			before := d.requests.Swap(0)
			time.Sleep(time.Until(begins.Add(day - time.Millisecond)))
			assert.Positive(t, before)
			assert.Zero(t, d.requests.Load())
		}
		assert.Equal(t, 1, strings.Count(logText(log), "msg="), "only the first run is announced")
	})
}

func TestEveryLogsAnOutageOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := hourlyTimetable(t)
		tt.period = time.Second
		tt.outage(time.Second/2, 170*time.Second)
		tt.call(0, 3*time.Minute)

		assert.Contains(t, tt.finish(), "2m59s")
		assert.Equal(t, 3, tt.logged("cannot lock a periodic job"))
	})
}

// A process that dies between a mark's hold and its release leaves a mark that never becomes final.
func TestEveryBacksOffFromAnUnfinishedMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := 0
		tt := hourlyTimetable(t)
		tt.period = 24 * time.Hour
		_, err := tt.TryAcquire(t.Context(), "job@2000-01-01T00:00:00Z", redlock.WithMinHold(100*time.Hour))
		require.NoError(t, err)
		tt.call(0, 25*time.Hour, redlock.WithTrace(&redlock.Trace{
			Acquiring: func(context.Context, string) func(redlock.Token, error) { turns++; return nil },
		}))

		assert.Equal(t, "24h", tt.finish())
		assert.InDelta(t, 24*60, turns, 15, "one turn a minute")
		assert.Equal(t, 1, tt.logged("cannot take a job's period"))
		assert.Equal(t, 1, tt.logged(logsMissed))
		assert.Equal(t, 2, tt.logged("msg="), "the mark is not reported as stuck")
	})
}

func TestEveryLeavesOnlyKeysThatExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const mark, life = "job@2030-01-01T00:00:00Z", 10*time.Minute + 2*time.Second
		captureDefaultLog(t)
		masters, client := clientInMemory(t, redlock.WithFenceRetention(0))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { assert.ErrorIs(t, client.Every(ctx, "job", time.Second, 0, idleJob), context.Canceled) }()
		synctest.Wait()

		assert.Equal(t, life, masters.timeLeft(0, mark))
		assert.Equal(t, 2*life, masters.timeLeft(0, transport.CounterKey(mark)))
		assert.True(t, slices.ContainsFunc(masters.get(mark), func(value string) bool {
			return strings.HasSuffix(value, transport.KeptSuffix)
		}))
	})
}

// logText returns the whole log without emptying it.
func logText(j *journal) string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}
