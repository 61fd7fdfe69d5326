//go:build long

package soak

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/agent"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

var (
	bounded = testenv.Bounded
	must    = testenv.NoError
)

// The client processes are this test binary.
func TestMain(m *testing.M) {
	logging.Disable()
	agent.RunClientIfChild()
	os.Exit(m.Run())
}

// runUntil runs a soak until enough returns true.
func runUntil(t *testing.T, kind masters.Kind, guard chaos.Guard, enough func(Counts) bool) (Config, Result) {
	t.Helper()
	ctx, interrupt := context.WithCancel(bounded(t))
	c := testConfig(t, kind, guard)
	c.Report = func(counts Counts) {
		if enough(counts) {
			interrupt()
		}
	}
	result, err := Run(ctx, c)
	must(t, errors.Join(err, c.Pool.Close()))
	if !result.Interrupted {
		t.Fatalf("it ended by itself: %+v", result)
	}
	return c, result
}

// testConfig returns a soak whose seed soon stops two holders for longer than their leases.
func testConfig(t *testing.T, kind masters.Kind, guard chaos.Guard) Config {
	t.Helper()
	scheme, err := schemes.ByName("redlock")
	must(t, err)
	const ttl = 300 * time.Millisecond << doublings
	c := Config{
		Pool: masters.NewPool(kind, t.TempDir()), Scheme: scheme, Guard: guard, Clients: 4,
		Length: 24 * time.Hour, TTL: ttl, Phase: 10 * ttl, Folder: t.TempDir(), doublings: doublings,
	}
	for ; ; c.Seed++ {
		soon := 0
		for _, f := range c.plan(0) {
			if f.At < c.Phase/3 && f.Point == chaos.BeforeWrite {
				soon++
			}
		}
		if soon == 2 {
			return c
		}
	}
}

// onTwoKinds runs a test on embedded masters and on processes, in parallel. Without redis-server it runs only embedded.
func onTwoKinds(t *testing.T, test func(t *testing.T, kind masters.Kind)) {
	for _, kind := range []masters.Kind{embedded.Kind, masters.Process} {
		if kind == masters.Process && !masterstest.HasServer(t) {
			continue
		}
		t.Run(kind.String(), func(t *testing.T) {
			t.Parallel()
			test(t, kind)
		})
	}
}

func TestRunWithAGuardFindsNoCorruptionAndLeaksNothing(t *testing.T) {
	testenv.LeavesNoGoroutine(t) // of which each process has one
	onTwoKinds(t, func(t *testing.T, kind masters.Kind) {
		_, r := runUntil(t, kind, chaos.GuardReadsWrites, func(c Counts) bool {
			return c.Corruptions > 0 || c.Refusals+c.Expiries > 0 && c.Writes > 0 && c.TotalFaults() > 0
		})
		if r.Corruptions > 0 {
			t.Errorf("%+v\n%v", r.Counts, r.FirstDamage)
		}
	})
}

func TestRunWithoutAGuardFindsCorruption(t *testing.T) {
	onTwoKinds(t, func(t *testing.T, kind masters.Kind) {
		c, r := runUntil(t, kind, chaos.NoGuard, func(c Counts) bool { return c.LostUpdates > 0 })
		if r.Outcome != chaos.Breaks || len(r.FirstDamage) == 0 {
			t.Errorf("%s: %+v", r.Outcome, r.Counts)
		}
		events, err := os.ReadFile(filepath.Join(c.Folder, EventsFile))
		if err != nil || !strings.Contains(string(events), `"lost":true`) || !strings.Contains(string(events), "planned for phase 0") {
			t.Errorf("the events lack the damage or the plan: %d bytes, %v", len(events), err)
		}
		if _, err := os.Stat(filepath.Join(c.Folder, "A.log")); kind == masters.Process && err != nil {
			t.Errorf("the logs of the servers are missing: %v", err)
		}
	})
}

func TestRunStopsAfterItsConfiguredLength(t *testing.T) {
	t.Parallel()
	c := testConfig(t, embedded.Kind, chaos.GuardReadsWrites)
	c.Clients, c.Length, c.Report = 2, c.Phase*2/3, func(Counts) {}
	r, err := Run(bounded(t), c)
	must(t, errors.Join(err, c.Pool.Close()))
	if r.Interrupted || r.Took < c.Length/2 || r.Corruptions > 0 {
		t.Errorf("%+v", r)
	}
}

func TestPlanDependsOnTheSeedAlone(t *testing.T) {
	c := Config{Scheme: chaos.Scheme{Masters: 5}, Clients: 8, TTL: time.Second, Phase: time.Minute, Seed: 1}
	first := fmt.Sprint(c.plan(0), c.plan(1))
	if again := fmt.Sprint(c.plan(0), c.plan(1)); again != first {
		t.Errorf("one seed has two plans:\n%s\nand\n%s", first, again)
	}
	c.Seed = 2
	if other := fmt.Sprint(c.plan(0), c.plan(1)); other == first {
		t.Error("two seeds have the same plan")
	}
}

// Tokens do not survive this pair of faults.
func TestPlanNeverCombinesDataLossAndClientClocks(t *testing.T) {
	planned := map[string]int{}
	for seed := range uint64(20) {
		c := Config{Scheme: chaos.Scheme{Masters: 5}, Clients: 8, TTL: time.Second, Phase: time.Minute, Seed: seed}
		for number := range 4 {
			var end time.Duration // of the last fault of a master
			in := map[string]bool{}
			for _, f := range c.plan(number) {
				in[f.Kind] = true
				planned[f.Kind]++
				if f.Client > 0 {
					continue
				}
				if f.At < end || len(f.Masters) != 1 {
					t.Fatalf("two masters have a fault at once: %v", f)
				}
				end = f.At + f.For
			}
			if in[clientClockStepped.name] && in[masterRestartedEmpty.name] {
				t.Fatalf("seed %d, phase %d has both", seed, number)
			}
		}
	}
	for _, k := range kinds() {
		if planned[k.name] == 0 {
			t.Errorf("no seed plans: %s", k.name)
		}
	}
}

func TestPlanKeepsClientClocks(t *testing.T) {
	c := Config{Scheme: chaos.Scheme{Masters: 5}, Clients: 8, TTL: time.Second, Phase: time.Minute, KeepClientClocks: true}
	planned := map[string]bool{}
	for number := range 20 {
		for _, f := range c.plan(number) {
			planned[f.Kind] = true
		}
	}
	for _, k := range kinds() {
		if want := k.fault != chaos.FaultClock; planned[k.name] != want {
			t.Errorf("%s: planned %v, want %v", k.name, planned[k.name], want)
		}
	}
}

func TestEveryKindOfFaultTakesEffect(t *testing.T) {
	onTwoKinds(t, func(t *testing.T, kind masters.Kind) {
		r := startRunner(t, kind)
		c := r.config
		var ofClients, ofMasters []Fault
		for i, k := range kinds() {
			f := Fault{Kind: k.name}
			k.plan(planner{rand.New(rand.NewPCG(1, uint64(i))), layoutOf(c.Scheme.Masters), c.TTL, 0}, &f)
			f.For = min(f.For, c.TTL*6/5)
			if k.targetsMaster {
				ofMasters = append(ofMasters, f)
				continue
			}
			f.Client = 1 + i%c.Clients
			ofClients = append(ofClients, f)
		}
		r.injectAll(ofClients)
		r.injectAll(ofMasters) // later, because a PING to a paused master proves nothing about the network
		must(t, errors.Join(context.Cause(r.ctx), r.endWorkloads()))
		counts := r.journal.counts()
		for _, k := range kinds() {
			if counts.Faults[k.name] == 0 && counts.Excluded[k.name] == "" {
				t.Errorf("%s has not taken effect: %+v", k.name, counts)
			}
		}
		if counts.Corruptions+counts.Shared > 0 {
			t.Errorf("%+v", counts)
		}
	})
}

func TestInjectRecordsTheWholeOutageOfARestartedMaster(t *testing.T) {
	const outage = 200 * time.Millisecond
	for _, f := range []Fault{
		{Kind: masterRestarted.name, Masters: layoutOf(5).durable[:1], For: outage},
		{Kind: masterRestartedEmpty.name, Masters: layoutOf(5).volatile[:1], For: outage},
	} {
		t.Run(f.Kind, func(t *testing.T) {
			r := startRunner(t, embedded.Kind)
			must(t, r.endWorkloads()) // so that the fault's events are the last ones

			must(t, r.inject(f))

			began, ended := recentEvent(t, r, chaos.Began), recentEvent(t, r, chaos.Ended)
			if got := ended.At - began.At; got < outage {
				t.Errorf("the recorded outage: got %v, want at least %v", got, outage)
			}
			if got := r.journal.counts().TotalFaults(); got != 1 {
				t.Errorf("faults: got %d, want 1", got)
			}
		})
	}
}

func TestInjectDoesNotCountADataLossThatTheMasterSurvived(t *testing.T) {
	r := startRunner(t, embedded.Kind)
	f := Fault{Kind: masterRestartedEmpty.name, Masters: layoutOf(5).durable[:1]}

	must(t, r.inject(f))

	counts := r.journal.counts()
	if got := counts.TotalFaults(); got != 0 {
		t.Errorf("faults: got %d, want 0", got)
	}
	if got := counts.Ineffective[f.Kind]; got != 1 {
		t.Errorf("ineffective faults: got %d, want 1", got)
	}
}

// recentEvent returns the first event of the given kind that the journal still has in memory.
func recentEvent(t *testing.T, r *runner, kind chaos.Kind) chaos.Event {
	t.Helper()
	r.journal.mu.Lock()
	defer r.journal.mu.Unlock()
	i := slices.IndexFunc(r.journal.last, func(e chaos.Event) bool { return e.Kind == kind })
	if i < 0 {
		t.Fatalf("got the events %v, want one of kind %q", r.journal.last, kind)
	}
	return r.journal.last[i]
}

// startRunner starts a soak without faults. The test ends it.
func startRunner(t *testing.T, kind masters.Kind) *runner {
	t.Helper()
	c := testConfig(t, kind, chaos.GuardReadsWrites)
	r := newRunner(bounded(t), c, io.Discard)
	t.Cleanup(func() {
		must(t, errors.Join(r.close(false), c.Pool.Close()))
		r.fail(nil)
	})
	must(t, r.start())
	return r
}

func TestAwaitRecoveryRetriesAMasterThatIsDown(t *testing.T) {
	r := startRunner(t, embedded.Kind)
	testenv.Eventually(t, "a client has a token", func() bool { return r.journal.counts().Reads > 0 })
	m := r.masters[0]
	must(t, m.Kill(r.ctx))
	dials := func() uint32 { return m.Client().PoolStats().Misses }
	before := dials()
	recovered := make(chan error, 1)
	go func() { recovered <- r.awaitRecovery() }()
	testenv.Eventually(t, "the master is asked twice", func() bool { return dials() > before+1 || len(recovered) > 0 })
	must(t, m.Restart(r.ctx))
	must(t, <-recovered)
}

func TestAwaitRecoveryLeavesNoTokenAheadOfTheClock(t *testing.T) {
	r := startRunner(t, embedded.Kind)
	testenv.Eventually(t, "a token is ahead of the time", func() bool {
		ahead := time.Now().Add(10 * r.config.TTL) // longer than the quiet time
		for _, m := range r.masters {
			must(t, m.Client().Set(r.ctx, transport.CounterKey(r.config.Pool.Lock()), ahead.UnixMicro(), 0).Err())
		}
		return r.tokensAhead() > 0
	})
	must(t, r.awaitRecovery())
	if ahead := r.tokensAhead(); ahead > 0 {
		t.Errorf("after all faults a token is %v ahead of the time", ahead)
	}
}

func TestGrowthReportsWhatExceedsItsLimit(t *testing.T) {
	before := Footprint{Goroutines: 100, Files: 100, Heap: 10 << 20}
	for _, test := range []struct {
		after Footprint
		grown bool
	}{
		{before, false},
		{Footprint{Goroutines: 150, Files: 150, Heap: 40 << 20}, false},
		{Footprint{Goroutines: 151, Files: 100}, true},
		{Footprint{Goroutines: 100, Files: 151}, true},
		{Footprint{Goroutines: 100, Files: 100, Heap: 41 << 20}, true},
	} {
		if got := test.after.Growth(before); (got != "") != test.grown {
			t.Errorf("%v after %v: %q", test.after, before, got)
		}
	}
}

func TestInterruptDeliversAHeldWriteBeforeTheVerdict(t *testing.T) {
	r := startRunner(t, embedded.Kind)
	f := Fault{Client: 1}
	_, err := writeHeld.inject(r, f)
	must(t, err)
	for _, c := range r.clients {
		_, err := c.Die() // so that the held write is among the last events
		must(t, err)
	}
	r.fail(context.Canceled)
	released := r.stopwatch.Elapsed()
	must(t, writeHeld.undo(r, f))
	r.journal.mu.Lock()
	defer r.journal.mu.Unlock()
	if !slices.ContainsFunc(r.journal.last, func(e chaos.Event) bool { return e.Actor == "1" && e.At >= released }) {
		t.Errorf("the resource has not seen the write: %v", r.journal.last)
	}
}

func TestOutcomeIsInconclusiveWithAWriteInFlight(t *testing.T) {
	if got := (Counts{Expiries: 1, InFlight: 1}).outcome(); got != chaos.Inconclusive {
		t.Errorf("the outcome is %s", got)
	}
}
