package redlock_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/testing/tier"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// The wrong variants of these properties are in chaos/internal/mutants/jobs.txt.

// fleetFaults selects what goes wrong in a fleet of three instances and five masters.
type fleetFaults struct {
	skew     bool // the instances' clocks are 40 s apart and step, and one master's is off by up to an hour
	outages  bool // the masters, or only the shards with the marks, fail for up to 20 s
	restarts bool // instances shut down, by their context or by Close, and start again
	pauses   bool // instances stop for up to 30 minutes, with or without their clocks
	rolling  bool // the masters restart empty one after another, with the manual's pause between them

	// retries gives the job fleetRetries. It then fails more often, and sometimes crashes its instance.
	retries bool

	// cron replaces Every by a calendar with periods of 2 and 4 minutes, in the night in which its zone's
	// clocks go back.
	cron bool
}

func TestEveryRepeatsNoPeriodUnderFaults(t *testing.T) {
	for name, faults := range map[string]fleetFaults{
		"none":         {},
		"skew":         {skew: true},
		"outages":      {outages: true},
		"restarts":     {restarts: true},
		"pauses":       {pauses: true},
		"rolling":      {rolling: true},
		"deploys":      {rolling: true, restarts: true},
		"all":          {skew: true, outages: true, restarts: true, pauses: true},
		"cron":         {cron: true, skew: true, outages: true, restarts: true},
		"cron-deploys": {cron: true, rolling: true, restarts: true},
		"cron-pauses":  {cron: true, pauses: true},
	} {
		t.Run(name, func(t *testing.T) {
			captureDefaultLog(t)
			seeds := tier.Size[uint64](1, 4)
			if name == "restarts" || name == "deploys" { // two mutants survive the first seed
				seeds = 4
			}
			for seed := range seeds {
				got := runFleet(t, seed, 30, faults)

				assert.Empty(t, got.repeated, "repeated periods, seed %d", seed)
				assert.Empty(t, got.early, "runs that began before their period, or outside the calendar, seed %d", seed)
				// A pause after the mark costs its period. So does the loss of all marks while no instance waits.
				if !faults.pauses && !(faults.rolling && faults.restarts) {
					assert.Empty(t, got.missed, "missed periods, seed %d", seed)
				}
				if keepsLocks := !faults.pauses && !faults.outages && !faults.skew; keepsLocks {
					assert.Empty(t, got.interrupted, "runs that were canceled, seed %d", seed)
					assert.Empty(t, got.unmarked, "runs that ended without a mark on any master, seed %d", seed)
					assert.Empty(t, got.falseReports, "periods that ran, but were reported as lost, seed %d", seed)
				}
			}
		})
	}
}

func TestEveryRepeatsNoneOf500PeriodsWithSkewAndPauses(t *testing.T) {
	captureDefaultLog(t)

	got := runFleet(t, 1, 500, fleetFaults{skew: true, pauses: true})

	t.Logf("%d pauses, %d missed periods", got.pauses, len(got.missed))
	assert.Empty(t, got.repeated)
	assert.Empty(t, got.early)
	assert.Greater(t, got.pauses, 50)
	assert.Less(t, len(got.missed), 125, "most periods must run, or there is nothing to repeat")
}

func TestEveryFinishesOrReportsEachPeriodWithRetries(t *testing.T) {
	for name, faults := range map[string]fleetFaults{
		"crashes": {},
		"skew":    {skew: true},
		"outages": {outages: true},
		"deploys": {restarts: true, cron: true},
		"rolling": {rolling: true},
		"all":     {skew: true, outages: true, restarts: true},
	} {
		t.Run(name, func(t *testing.T) {
			captureDefaultLog(t)
			faults.retries = true
			for seed := range tier.Size[uint64](1, 4) {
				got := runFleet(t, seed, 30, faults)

				assert.Empty(t, got.early, "runs that began before their period, or outside the calendar, seed %d", seed)
				if !faults.rolling { // which can take the mark of a run that has left no record
					assert.Empty(t, got.repeated, "periods with too many runs, seed %d", seed)
				}
				assert.Greater(t, got.crashes, 1, "seed %d", seed)
				assert.LessOrEqual(t, len(got.unfinished), 3, "periods with a retry left, but no success, seed %d", seed)
				assert.Empty(t, got.unreported, "periods with neither a success nor a last failure, seed %d", seed)
				if losesSuccess := faults.outages && faults.restarts; !losesSuccess {
					assert.Empty(t, got.afterSuccess, "runs after a success, seed %d", seed)
				}
			}
		})
	}
}

const (
	fleetPeriod  = 2 * time.Minute
	fleetRetries = 2
)

// A fleetResult lists periods by their number.
type fleetResult struct {
	repeated, missed, early              []int
	interrupted, unmarked, falseReports  []int
	afterSuccess, unfinished, unreported []int
	pauses, crashes                      int
}

// A fleet runs one job in a synctest bubble, whose time is the true time.
type fleet struct {
	fleetFaults
	t       *testing.T
	start   time.Time
	zone    *time.Location
	masters []*fake.Master

	mu                      sync.Mutex // guards the masters and the fields below
	random                  *rand.Rand
	runs                    map[int]int
	succeeded, failed       map[int]bool // by the reports of Trace.Job; failed means for the last time
	silentUntil, shardUntil time.Time
	result                  fleetResult
}

// runFleet runs a first deployment, followed by the given number of periods.
func runFleet(t *testing.T, seed uint64, periods int, faults fleetFaults) (result fleetResult) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2027, time.October, 31, 0, 30, 0, 0, time.UTC))) // Berlin's clocks go back at 01:00
		f := &fleet{fleetFaults: faults, t: t, start: time.Now(), zone: berlin, runs: map[int]int{}, succeeded: map[int]bool{}, failed: map[int]bool{}}
		f.random = rand.New(rand.NewPCG(seed, 0))
		for i := range 5 {
			var wrongBy time.Duration
			if faults.skew && i == int(seed%5) {
				wrongBy = f.upTo(2*time.Hour) - time.Hour
			}
			f.masters = append(f.masters, fake.New(i, &f.mu, func() time.Time { return time.Now().Add(wrongBy) }))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(periods+1)*fleetPeriod)
		defer cancel()
		var instances sync.WaitGroup
		for i := range 3 {
			in := &instance{fleet: f, Skewed: clock.NewSkewed(clock.Runtime())}
			if faults.skew {
				in.Step(time.Duration(i-1) * 40 * time.Second)
			}
			instances.Go(func() { in.serve(ctx) })
		}
		if faults.rolling {
			instances.Go(func() { f.restartMasters(ctx) })
		}
		instances.Wait()
		time.Sleep(time.Hour) // outlast the pauses

		f.mu.Lock()
		defer f.mu.Unlock()
		result = f.result
		for period := 1; period <= periods; period++ {
			if f.isDue(period) && f.runs[period] == 0 {
				result.missed = append(result.missed, period)
			}
			if !f.isDue(period) || f.succeeded[period] || period >= periods-1 { // the next period reports a missed retry
				continue
			}
			if f.runs[period] <= fleetRetries {
				result.unfinished = append(result.unfinished, period)
			}
			if !f.failed[period] {
				result.unreported = append(result.unreported, period)
			}
		}
	})
	return result
}

// unevenSpec is due in two of every three periods of fleetPeriod.
const unevenSpec = "*/6,2-59/6 * * * *"

func (f *fleet) isDue(period int) bool { return !f.cron || period%3 != 2 }

func (f *fleet) periodOf(due time.Time) int { return int(due.Sub(f.start) / fleetPeriod) }

// restartMasters begins a rolling restart now and then, until ctx is done.
func (f *fleet) restartMasters(ctx context.Context) {
	for clock.Runtime().Sleep(ctx, f.upTo(fleetPeriod)) == nil {
		for _, m := range f.masters {
			f.mu.Lock()
			m.RestartEmpty()
			f.mu.Unlock()
			time.Sleep(redlock.DefaultTTL + 3*time.Second)
		}
	}
}

// noteReport is the instances' Trace.Job.
func (f *fleet) noteReport(name string, due time.Time, _ time.Duration, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	period, mark := f.periodOf(due), keyspace.MarkName(name, due)
	_, willBeRetried := err.(interface{ WillBeRetried() })
	f.succeeded[period] = f.succeeded[period] || err == nil
	f.failed[period] = f.failed[period] || err != nil && !willBeRetried
	hasMark := func(m *fake.Master) bool { return m.Run(new(transport.ValueRequest(mark, mark))).Holder != "" }
	switch {
	case err == nil && !slices.ContainsFunc(f.masters, hasMark):
		f.result.unmarked = append(f.result.unmarked, period)
	case f.runs[period] > 0 && (errors.Is(err, redlock.ErrNotRun) || errors.Is(err, redlock.ErrExpired)):
		f.result.falseReports = append(f.result.falseReports, period)
	}
}

func (f *fleet) upTo(d time.Duration) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Duration(f.random.Int64N(int64(d)))
}

func (f *fleet) oneIn(n time.Duration) bool { return f.upTo(n) == 0 }

// reply runs a request. While the marks' shard fails, an attempt sets its key but gets no reply. Releases
// are lost for one more TTL, so that other attempts meet that key.
func (f *fleet) reply(m *fake.Master, r *transport.Request) transport.Reply {
	isMark, acquires := strings.Contains(r.Name, "@"), r.Op == transport.OpAcquire
	fails, length := f.outages && isMark && acquires && f.oneIn(60), f.upTo(20*time.Second)
	f.mu.Lock()
	defer f.mu.Unlock()
	if now := time.Now(); fails && now.Sub(f.shardUntil) > fleetPeriod {
		f.shardUntil = now.Add(length)
	}
	until := f.shardUntil
	if r.Op == transport.OpRelease {
		until = until.Add(redlock.DefaultTTL)
	}
	if !isMark || !time.Now().Before(until) {
		return m.Run(r)
	}
	if acquires {
		m.Run(r)
	}
	return transport.Reply{Err: errReplyLost}
}

// An instance is one machine of a fleet, and the clock of its clients and links.
type instance struct {
	*fleet
	*clock.Skewed
	resumes time.Time // guarded by fleet.mu

	// crash ends the instance's current process, whose requests and reports are lost from then on.
	crash func()
}

// serve runs the job until ctx is done, with a new client after each restart.
func (in *instance) serve(ctx context.Context) {
	time.Sleep(time.Second + in.upTo(fleetPeriod/4))
	for ctx.Err() == nil {
		alive, crash := context.WithCancel(context.Background())
		in.crash = crash
		var links []transport.Master
		for _, m := range in.masters {
			links = append(links, &fake.Link{Master: m, Clock: in, Route: in.route, Run: func(r *transport.Request) transport.Reply {
				if alive.Err() != nil {
					return transport.Reply{Err: errRequestLost}
				}
				return in.reply(m, r)
			}})
		}
		report := func(name string, due time.Time, took time.Duration, err error) {
			if alive.Err() == nil {
				in.noteReport(name, due, took, err)
			}
		}
		client, err := inject.NewOver(links, redlock.WithClock(in), inject.WithRandom(in), redlock.WithJobRetries(in.allowedRetries()),
			redlock.WithDrain(longestJob+time.Second), redlock.WithTrace(&redlock.Trace{Job: report}),
			redlock.WithRetry(time.Second, 4*time.Second)) // links cannot wake a waiter, so it polls
		if !assert.NoError(in.t, err) {
			return
		}
		uptime := clock.Forever
		if in.restarts {
			uptime = in.upTo(3 * fleetPeriod)
		}
		in.runUntilShutdown(ctx, alive, client, uptime)
	}
}

// runUntilShutdown makes one call, which ends after uptime, with ctx or with alive, and then closes the client.
func (in *instance) runUntilShutdown(ctx, alive context.Context, client *redlock.Client, uptime time.Duration) {
	running, stop := context.WithTimeout(ctx, uptime)
	defer stop()
	context.AfterFunc(alive, stop)
	want, calling := context.DeadlineExceeded, running
	if in.restarts && in.oneIn(2) {
		want, calling = redlock.ErrClosed, context.WithoutCancel(ctx)
		context.AfterFunc(running, func() { assert.NoError(in.t, client.Close()) })
	}
	var err error
	if in.cron {
		err = client.Cron(calling, "job", unevenSpec, in.zone, in.job)
	} else {
		err = client.Every(calling, "job", fleetPeriod, 0, in.job)
	}
	if alive.Err() == nil {
		assert.ErrorIs(in.t, err, want)
	}
	assert.NoError(in.t, client.Close())
}

// longestJob is longer than a rolling restart of the masters.
const longestJob = 90 * time.Second

func (in *instance) job(ctx context.Context, due time.Time) error {
	period := in.periodOf(due)
	in.mu.Lock()
	if in.runs[period]++; in.runs[period] > 1+in.allowedRetries() {
		in.result.repeated = append(in.result.repeated, period)
	}
	if in.succeeded[period] {
		in.result.afterSuccess = append(in.result.afterSuccess, period)
	}
	if time.Now().Before(due) || !in.isDue(period) {
		in.result.early = append(in.result.early, period)
	}
	in.mu.Unlock()

	if in.skew && in.oneIn(4) {
		in.Step(in.upTo(80*time.Second) - 40*time.Second)
	}
	in.mayPause(20)
	if in.retries && in.oneIn(2) {
		return in.failOrCrash(ctx)
	}
	length := time.Second
	if in.oneIn(8) {
		length = 25 * time.Second // longer than the TTL
	}
	if length = in.upTo(length); in.rolling && !in.retries && in.oneIn(3) {
		length = longestJob
	}
	if err := in.Sleep(ctx, length); err != nil {
		in.mu.Lock()
		defer in.mu.Unlock()
		in.result.interrupted = append(in.result.interrupted, period)
		return err
	}
	if in.oneIn(5) {
		return errors.New("the job has failed")
	}
	return nil
}

func (f *fleet) allowedRetries() int {
	if f.retries {
		return fleetRetries
	}
	return 0
}

// failOrCrash ends a run with an error or a crash, either at once or within a second.
func (in *instance) failOrCrash(ctx context.Context) error {
	if in.oneIn(2) {
		in.Sleep(ctx, in.upTo(time.Second))
	}
	if in.oneIn(2) {
		in.crash()
		in.mu.Lock()
		defer in.mu.Unlock()
		in.result.crashes++
	}
	return errCaller
}

// route delays a batch, and sometimes begins a pause or an outage.
func (in *instance) route(time.Duration) fake.Trip {
	in.mayPause(800)
	fails, length := in.outages && in.oneIn(200), in.upTo(20*time.Second)
	trip := fake.Trip{There: 1 + in.upTo(2*time.Millisecond), Back: 1 + in.upTo(2*time.Millisecond)}
	in.mu.Lock()
	defer in.mu.Unlock()
	if now := time.Now(); fails && now.Sub(in.silentUntil) > fleetPeriod {
		in.silentUntil = now.Add(length)
	}
	trip.There += max(time.Until(in.silentUntil), 0)
	return trip
}

// Read supplies random bytes. Every attempt begins by reading some, so a pause here falls between the
// caller's decision and its request.
func (in *instance) Read(p []byte) (int, error) {
	in.mayPause(40)
	in.awaitResume()
	for i := range p {
		p[i] = byte(in.upTo(256))
	}
	return len(p), nil
}

// mayPause pauses the instance once in n calls. In half of the pauses its clocks stop too, as in a
// suspended virtual machine, so that its lease still seems valid afterward.
func (in *instance) mayPause(n time.Duration) {
	if !in.pauses || !in.oneIn(n) {
		return
	}
	length, stopsClocks := in.upTo(time.Minute), in.oneIn(2)
	if in.oneIn(3) {
		length = 15*time.Minute + in.upTo(15*time.Minute) // longer than a mark
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if time.Now().Before(in.resumes) {
		return
	}
	in.resumes = time.Now().Add(length)
	in.result.pauses++
	if stopsClocks {
		assert.NoError(in.t, in.SetRate(1e-6))
		time.AfterFunc(length, func() { assert.NoError(in.t, in.SetRate(1)) })
	}
}

func (in *instance) awaitResume() {
	in.mu.Lock()
	resumes := in.resumes
	in.mu.Unlock()
	time.Sleep(time.Until(resumes))
}

func (in *instance) Sleep(ctx context.Context, d time.Duration) error {
	defer in.awaitResume()
	return in.Skewed.Sleep(ctx, d)
}

func (in *instance) AfterFunc(d time.Duration, f func()) (stop func() bool) {
	return in.Skewed.AfterFunc(d, func() {
		in.awaitResume()
		f()
	})
}
