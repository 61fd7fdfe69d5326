package sql_test

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"log"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// Up to three instances call reportWithRetries under random faults, in virtual time. A seed fixes the
// faults, but not the order of the goroutines.
func TestRunIfDueCommitsEachHealthyPeriodOnceAndInOrder(t *testing.T) {
	tests := map[string]struct {
		schedule
		seeds uint64
	}{
		"every four hours": {schedule{period: 4 * time.Hour, periods: 3, work: 2 * time.Minute}, 8},
		"daily":            {schedule{period: day, periods: 2, work: 20 * time.Minute}, 2},
	}
	defer log.SetOutput(log.Writer())
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			healthy := 0
			for seed := range test.seeds {
				synctest.Test(t, func(t *testing.T) {
					var logged strings.Builder
					log.SetOutput(&logged)
					f := newFleet(t, test.schedule, seed)

					f.run()

					story := fmt.Sprintf("seed %d, faults %+v\n%s", seed, f.faults, &logged)
					assert.IsIncreasing(t, f.db.commits, story)
					for period := time.Duration(0); period < f.end(); period += f.period {
						if f.isHealthy(period) {
							healthy++
							assert.Contains(t, f.db.commits, period, story)
						}
					}
				})
			}
			all := int(test.seeds) * test.periods
			t.Logf("%d of %d periods were healthy", healthy, all)
			assert.Greater(t, healthy, all/2, "too few periods were checked")
		})
	}
}

// These are the period and the limit that reportWithRetries passes to Every.
const reportPoll, reportLimit = time.Minute, time.Hour

// A schedule is a job's timing.
type schedule struct {
	period, work time.Duration
	periods      int // how many the test runs
}

func (s schedule) end() time.Duration { return time.Duration(s.periods) * s.period }

// The first three kinds of fault affect one instance, and the others all of them.
const (
	deploy         = "deploy"
	kill           = "kill"
	pause          = "pause"
	databaseOutage = "database outage"
	mastersOutage  = "masters outage"
	hungWork       = "hung work" // a run that begins during this fault never finishes
)

// A fleetFault lasts from one time to another. All times count from the start of the first period.
type fleetFault struct {
	Kind        string
	Instance    int
	From, Until time.Duration
}

func (f fleetFault) affects(instance int) bool {
	return f.Instance == instance || !slices.Contains([]string{deploy, kill, pause}, f.Kind)
}

// A fleet is the instances of a service, with their masters, their database and their faults.
type fleet struct {
	schedule
	t         *testing.T
	began     time.Time
	instances int
	faults    []fleetFault // in the order of From
	masters   *redlocktest.Locks
	db        modelDB
}

func newFleet(t *testing.T, s schedule, seed uint64) *fleet {
	r := rand.New(rand.NewPCG(seed, 0))
	upToOneOf := func(limits ...time.Duration) time.Duration {
		return time.Duration(r.Int64N(int64(limits[r.IntN(len(limits))])))
	}
	f := &fleet{schedule: s, t: t, began: time.Now(), instances: 1 + r.IntN(3)}
	f.masters = redlocktest.New(t, redlock.WithRetry(2*time.Second, 8*time.Second)) // keeps outages cheap
	f.db.rowLock = make(chan struct{}, 1)

	kinds := []string{deploy, kill, pause, databaseOutage, mastersOutage, hungWork}
	for range 8 {
		kind, lasts := kinds[r.IntN(len(kinds))], upToOneOf(10*time.Second, time.Minute, min(2*s.period, time.Hour))
		// Two thirds of the faults begin around a period's first run.
		tick := time.Duration(r.IntN(s.periods)) * s.period
		from := max(tick-time.Second+upToOneOf(time.Second, reportPoll+s.work, s.period), 0)
		victims := r.Perm(f.instances)
		if kind != deploy {
			victims = victims[:1]
		}
		for _, instance := range victims {
			f.faults = append(f.faults, fleetFault{kind, instance, from, from + lasts})
			from += lasts
		}
	}
	slices.SortFunc(f.faults, func(a, b fleetFault) int { return cmp.Compare(a.From, b.From) })
	return f
}

// isHealthy reports whether a period has enough undisturbed time for one instance to poll, wait for
// the previous period's run, and do the work.
func (f *fleet) isHealthy(period time.Duration) bool {
	const recovery = 40 * time.Second               // the TTL, plus the client's backoff
	needed := 2*reportPoll + 2*f.work + time.Second // a new process may skip its first minute
	for instance := range f.instances {
		calmFrom := period
		for _, fault := range f.faults {
			if fault.From > calmFrom+needed {
				break
			}
			over := fault.From // another instance's fault only interrupts a run
			if fault.affects(instance) {
				over = fault.Until
			}
			if fault.Kind == hungWork {
				over += reportLimit
			}
			calmFrom = max(calmFrom, over+recovery)
		}
		if calmFrom+needed <= period+f.period {
			return true
		}
	}
	return false
}

func (f *fleet) now() time.Duration { return time.Since(f.began) }

// remaining returns how much longer a kind of fault affects an instance, or 0.
func (f *fleet) remaining(kind string, instance int) time.Duration {
	until := f.now()
	for _, fault := range f.faults {
		if fault.Kind == kind && fault.affects(instance) && fault.From <= until {
			until = max(until, fault.Until)
		}
	}
	return until - f.now()
}

// run returns after the last period.
func (f *fleet) run() {
	var running sync.WaitGroup
	for instance := range f.instances {
		running.Go(func() {
			for _, fault := range f.faults {
				if fault.Instance == instance && (fault.Kind == deploy || fault.Kind == kill) {
					f.runProcessUntil(fault)
					time.Sleep(fault.Until - f.now())
				}
			}
			f.runProcessUntil(fleetFault{Kind: deploy, Instance: instance, From: f.end()})
		})
	}
	for _, fault := range f.faults {
		if fault.Kind == mastersOutage {
			time.Sleep(fault.From - f.now())
			f.masters.Stop()
			time.Sleep(fault.Until - f.now())
			f.masters.Start()
		}
	}
	running.Wait()
}

// runProcessUntil runs the loop on an instance until a deploy or a kill stops it.
func (f *fleet) runProcessUntil(stop fleetFault) {
	if stop.From <= f.now() {
		return
	}
	ctx, cancel := context.WithCancel(f.t.Context())
	alive, endPause := context.WithCancel(ctx)
	p := &fleetProcess{Clock: clock.Runtime(), fleet: f, instance: stop.Instance, alive: alive}
	db := sql.OpenDB(p)
	defer db.Close()
	stopsAtOnce := redlock.WithDrain(0) // a killed process finishes no run, and a deploy should interrupt one too
	locks := f.masters.NewClient(stopsAtOnce, redlock.WithClock(p), redlock.WithTrace(&redlock.Trace{
		Acquiring: func(context.Context, string) func(redlock.Token, error) {
			p.waitWhilePaused()
			return func(redlock.Token, error) {}
		},
	}))
	defer locks.Close()
	time.AfterFunc(stop.From-f.now(), func() {
		endPause() // Close waits for the client's goroutines
		if stop.Kind == kill {
			locks.Close() // a closed client cannot release its lock
		}
		cancel()
	})

	periodAt := func(t time.Time) time.Time { return t.Truncate(f.period) }
	_ = reportWithRetries(ctx, locks, db, periodAt, p.doWork) // the error differs between a deploy and a kill

	assert.Less(f.t, (f.now() - stop.From).Abs(), 2*time.Second, "the loop must run until its shutdown")
}

// A fleetProcess is one start of an instance. It is its lock client's clock and its database's
// connector, so that a pause stops both.
type fleetProcess struct {
	clock.Clock
	*fleet
	instance int
	alive    context.Context
}

func (p *fleetProcess) waitWhilePaused() { p.Clock.Sleep(p.alive, p.remaining(pause, p.instance)) }

func (p *fleetProcess) Sleep(ctx context.Context, d time.Duration) error {
	defer p.waitWhilePaused()
	return p.Clock.Sleep(ctx, d)
}

func (p *fleetProcess) AfterFunc(d time.Duration, f func()) (stop func() bool) {
	return p.Clock.AfterFunc(d, func() {
		p.waitWhilePaused()
		f()
	})
}

func (p *fleetProcess) doWork(ctx context.Context, tx *sql.Tx, start time.Time) error {
	period := start.Sub(p.began)
	assert.LessOrEqual(p.t, period, p.now(), "a period runs early")
	if p.remaining(hungWork, p.instance) > 0 {
		<-ctx.Done()
	}
	const step = modelIdleTimeout / 2
	for range p.work / step {
		if _, err := tx.ExecContext(ctx, workStatement, period); err != nil {
			return err
		}
		p.Sleep(ctx, step)
	}
	return nil
}
