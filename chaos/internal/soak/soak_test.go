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
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live/agent"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// A soak runs client processes that increment a counter under the lock, while it injects random
// faults. It is divided into phases. Config.plan returns the faults of one phase, and awaitRecovery
// waits between two phases. In a restart, a durable master keeps its data, and a volatile master loses
// it.

// TestMain lets this test binary double as the client processes.
func TestMain(m *testing.M) {
	logging.Disable()
	agent.RunClientIfChild()
	os.Exit(m.Run())
}

func TestRunWithAGuardFindsNoCorruptionAndLeaksNothing(t *testing.T) {
	testenv.LeavesNoGoroutine(t) // a goroutine waits for each process
	onTwoKinds(t, func(t *testing.T, kind masters.Kind) {
		_, result := runUntil(t, kind, chaos.GuardReadsWrites, guardWasTested)

		assert.Zero(t, result.Corruptions, "%+v\n%v", result.Counts, result.FirstDamage)
	})
}

// guardWasTested reports whether the guard has either failed, or had the chance to fail because a
// holder outlived its lease.
func guardWasTested(counts Counts) bool {
	holderWasStale := counts.Refusals+counts.Expiries > 0
	couldHaveFailed := holderWasStale && counts.Writes > 0 && counts.TotalFaults() > 0
	return couldHaveFailed || counts.Corruptions > 0
}

func TestRunWithoutAGuardFindsCorruption(t *testing.T) {
	onTwoKinds(t, func(t *testing.T, kind masters.Kind) {
		lostAnUpdate := func(counts Counts) bool { return counts.LostUpdates > 0 }

		c, result := runUntil(t, kind, chaos.NoGuard, lostAnUpdate)

		assert.Equal(t, chaos.Breaks, result.Outcome, "%+v", result.Counts)
		assert.NotEmpty(t, result.FirstDamage, "%+v", result.Counts)

		// The folder must have the evidence: the lost update, the planned faults and the servers' logs.
		events, err := os.ReadFile(filepath.Join(c.Folder, EventsFile))
		require.NoError(t, err)
		assert.Contains(t, string(events), `"lost":true`)
		assert.Contains(t, string(events), "planned for phase 0")
		if kind == masters.Process {
			assert.FileExists(t, filepath.Join(c.Folder, "A.log"))
		}
	})
}

func TestRunStopsAfterItsConfiguredLength(t *testing.T) {
	t.Parallel()
	c := testConfig(t, embedded.Kind, chaos.GuardReadsWrites)
	c.Clients = 2
	c.Length = c.Phase * 2 / 3 // so that the soak must cut its first phase short
	c.Report = func(Counts) {}

	result, err := Run(testenv.Bounded(t), c)

	require.NoError(t, errors.Join(err, c.Pool.Close()))
	assert.False(t, result.Interrupted, "%+v", result)
	// A soak may end early, once the time left is too short for the quiet gap after another phase. Here, that gap
	// is about half of the length.
	assert.GreaterOrEqual(t, result.Took, c.Length/2, "%+v", result)
	assert.Zero(t, result.Corruptions, "%+v", result)
}

func TestPlanDependsOnTheSeedAlone(t *testing.T) {
	twoPhases := func(c Config) string { return fmt.Sprint(c.plan(0), c.plan(1)) }

	const seed, otherSeed = 1, 2
	first := twoPhases(planConfig(seed))
	again := twoPhases(planConfig(seed))
	other := twoPhases(planConfig(otherSeed))

	assert.Equal(t, first, again)
	assert.NotEqual(t, first, other)
}

// Together, these two faults can repeat a token, so the soak would blame a correct lock.
func TestPlanNeverCombinesDataLossAndClientClocks(t *testing.T) {
	for name, faults := range samplePhases() {
		planned := map[string]bool{}
		for _, f := range faults {
			planned[f.Kind] = true
		}

		if planned[clientClockStepped.name] {
			require.NotContains(t, planned, masterRestartedEmpty.name, name)
		}
	}
}

func TestPlanHasOneFaultyMasterAtATime(t *testing.T) {
	for name, faults := range samplePhases() {
		var previousEnd time.Duration
		for _, f := range faults {
			if targetsClient := f.Client > 0; targetsClient {
				continue
			}
			require.Len(t, f.Masters, 1, "%s: %v", name, f)
			require.GreaterOrEqual(t, f.At, previousEnd, "%s: %v overlaps with the previous fault", name, f)
			previousEnd = f.At + f.For
		}
	}
}

// The two tests above would prove nothing about a kind of fault that is never planned.
func TestPlanUsesEveryKindOfFault(t *testing.T) {
	planned := map[string]bool{}
	for _, faults := range samplePhases() {
		for _, f := range faults {
			planned[f.Kind] = true
		}
	}

	for _, k := range kinds() {
		assert.Contains(t, planned, k.name)
	}
}

// KeepClientClocks tells a soak to leave the clients' clocks alone.
func TestPlanOmitsOnlyClockFaultsWithKeepClientClocks(t *testing.T) {
	c := planConfig(0)
	c.KeepClientClocks = true

	planned := map[string]bool{}
	for phase := range 20 {
		for _, f := range c.plan(phase) {
			planned[f.Kind] = true
		}
	}

	for _, k := range kinds() {
		wantPlanned := k.fault != chaos.FaultClock
		assert.Equal(t, wantPlanned, planned[k.name], "whether %q is planned", k.name)
	}
}

// planConfig returns a configuration that is complete enough for planning faults.
func planConfig(seed uint64) Config {
	return Config{Scheme: chaos.Scheme{Masters: 5}, Clients: 8, TTL: time.Second, Phase: time.Minute, Seed: seed}
}

// samplePhases returns the faults of the first four phases for 20 seeds, by a name for failure messages.
func samplePhases() map[string][]Fault {
	phases := map[string][]Fault{}
	for seed := range uint64(20) {
		c := planConfig(seed)
		for phase := range 4 {
			phases[fmt.Sprintf("seed %d, phase %d", seed, phase)] = c.plan(phase)
		}
	}
	return phases
}

func TestEveryKindOfFaultTakesEffect(t *testing.T) {
	onTwoKinds(t, func(t *testing.T, kind masters.Kind) {
		// A busy machine must not make the masters miss their timeout, or no client reaches its fault.
		c := testConfig(t, kind, chaos.GuardReadsWrites)
		c.TTL, c.doublings = 4*c.TTL, c.doublings+2
		r := startRunnerWith(t, c)
		clientFaults, masterFaults := oneFaultOfEachKind(r.config)

		r.injectAll(clientFaults)
		r.injectAll(masterFaults) // later, because a PING to a paused master proves nothing about the network
		require.NoError(t, errors.Join(context.Cause(r.ctx), r.endWorkloads()))

		counts := r.journal.counts()
		for _, k := range kinds() {
			if supported := counts.Excluded[k.name] == ""; supported {
				assert.Positive(t, counts.Faults[k.name], "%q had no effect: %+v", k.name, counts)
			}
		}
		assert.Zero(t, counts.Corruptions, "%+v", counts)
		assert.Zero(t, counts.Shared, "reads that reused the token of an earlier grant: %+v", counts)
	})
}

// oneFaultOfEachKind plans a short fault of each kind, and spreads the client faults over the clients.
func oneFaultOfEachKind(c Config) (clientFaults, masterFaults []Fault) {
	for i, k := range kinds() {
		f := Fault{Kind: k.name}
		random := rand.New(rand.NewPCG(1, uint64(i)))
		k.plan(planner{Rand: random, layout: layoutOf(c.Scheme.Masters), ttl: c.TTL}, &f)
		f.For = min(f.For, c.TTL/4)
		if k.outlivesLease {
			f.For = c.TTL * 6 / 5
		}
		if k.targetsMaster {
			masterFaults = append(masterFaults, f)
			continue
		}
		f.Client = 1 + i%c.Clients
		clientFaults = append(clientFaults, f)
	}
	return clientFaults, masterFaults
}

func TestInjectRecordsTheWholeOutageOfARestartedMaster(t *testing.T) {
	const outage = 200 * time.Millisecond
	restarts := []Fault{
		{Kind: masterRestarted.name, Masters: layoutOf(5).durable[:1], For: outage},
		{Kind: masterRestartedEmpty.name, Masters: layoutOf(5).volatile[:1], For: outage},
	}
	for _, f := range restarts {
		t.Run(f.Kind, func(t *testing.T) {
			r := startMastersOnly(t)

			require.NoError(t, r.inject(f))

			began, ended := recentEvent(t, r, chaos.Began), recentEvent(t, r, chaos.Ended)
			assert.GreaterOrEqual(t, ended.At-began.At, outage)
			assert.Equal(t, 1, r.journal.counts().TotalFaults())
		})
	}
}

// A durable master keeps its data in a restart, so this fault has no effect.
func TestInjectDoesNotCountADataLossThatTheMasterSurvived(t *testing.T) {
	r := startMastersOnly(t)
	f := Fault{Kind: masterRestartedEmpty.name, Masters: layoutOf(5).durable[:1]}

	require.NoError(t, r.inject(f))

	counts := r.journal.counts()
	assert.Zero(t, counts.TotalFaults())
	assert.Equal(t, 1, counts.Ineffective[f.Kind])
}

// awaitRecovery reads every master's token counter. It must keep trying if a master is down, and
// succeed once that master is back.
func TestAwaitRecoveryRetriesAMasterThatIsDown(t *testing.T) {
	r := startRunner(t)
	testenv.Eventually(t, "a client has a token", func() bool { return r.journal.counts().Reads > 0 })
	m := r.masters[0]
	require.NoError(t, m.Kill(r.ctx))
	// Each request to the killed master needs a new connection, so a second dial shows a retry.
	dials := func() uint32 { return m.Client().PoolStats().Misses }
	before := dials()

	recovered := make(chan error, 1)
	go func() { recovered <- r.awaitRecovery() }()
	testenv.Eventually(t, "the master is asked twice", func() bool {
		retried := dials() >= before+2
		returnedEarly := len(recovered) > 0 // its error is reported below
		return retried || returnedEarly
	})
	require.NoError(t, m.Restart(r.ctx))

	require.NoError(t, <-recovered)
}

// Tokens can be read as timestamps in microseconds, and after data loss they rely on the clock. A
// token from the future could then be repeated, so awaitRecovery must wait until the clock has passed
// it.
func TestAwaitRecoveryLeavesNoTokenAheadOfTheClock(t *testing.T) {
	r := startRunner(t)
	counterKey := transport.CounterKey(r.config.Pool.Lock())
	// Keep setting the masters' counters to a future time until a client has used such a token.
	testenv.Eventually(t, "a token is ahead of the clock", func() bool {
		ahead := time.Now().Add(10 * r.config.TTL) // longer than awaitRecovery waits in any case
		for _, m := range r.masters {
			require.NoError(t, m.Client().Set(r.ctx, counterKey, ahead.UnixMicro(), 0).Err())
		}
		return r.tokensAhead() > 0
	})

	require.NoError(t, r.awaitRecovery())

	assert.LessOrEqual(t, r.tokensAhead(), time.Duration(0))
}

// The fault writeHeld delays a write in the network. That write could still corrupt the resource, so
// undoing the fault must deliver it even if the soak has been interrupted.
func TestUndoDeliversAHeldWriteAfterAnInterrupt(t *testing.T) {
	r := startRunner(t)
	f := Fault{Client: 1}
	_, err := writeHeld.inject(r, f)
	require.NoError(t, err)
	for _, client := range r.clients {
		_, err := client.Die() // so that the held write is among the last events
		require.NoError(t, err)
	}

	r.fail(context.Canceled) // the interrupt
	released := r.stopwatch.Elapsed()
	require.NoError(t, writeHeld.undo(r, f))

	// Client 1 is dead, so any new event in its name must be the held write.
	r.journal.mu.Lock()
	defer r.journal.mu.Unlock()
	isHeldWrite := func(e chaos.Event) bool { return e.Actor == "1" && e.At >= released }
	assert.True(t, slices.ContainsFunc(r.journal.last, isHeldWrite),
		"the resource must see the write: %v", r.journal.last)
}

// An expired lease without corruption would normally prove that the guard holds, but the write in
// flight could still corrupt the resource.
func TestOutcomeIsInconclusiveWithAWriteInFlight(t *testing.T) {
	counts := Counts{Expiries: 1, InFlight: 1}

	assert.Equal(t, chaos.Inconclusive, counts.outcome())
}

// From this baseline, each count may grow by 50, and the heap to twice its size plus 20 MiB.
func TestGrowthReportsWhatExceedsItsLimit(t *testing.T) {
	const mib = 1 << 20
	before := Footprint{Goroutines: 100, Files: 100, Heap: 10 * mib}
	tests := []struct {
		name       string
		after      Footprint
		wantReport bool
	}{
		{name: "unchanged", after: before},
		{name: "exactly at every limit", after: Footprint{Goroutines: 150, Files: 150, Heap: 40 * mib}},
		{name: "too many goroutines", after: Footprint{Goroutines: 151, Files: 100}, wantReport: true},
		{name: "too many files", after: Footprint{Goroutines: 100, Files: 151}, wantReport: true},
		{name: "too much heap", after: Footprint{Goroutines: 100, Files: 100, Heap: 41 * mib}, wantReport: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			growth := tt.after.Growth(before)

			assert.Equal(t, tt.wantReport, growth != "", "growth: %q", growth)
		})
	}
}

// onTwoKinds runs a test on embedded masters and on processes, in parallel. Without redis-server it
// runs only embedded.
func onTwoKinds(t *testing.T, test func(t *testing.T, kind masters.Kind)) {
	t.Helper()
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

// runUntil runs a soak until enough returns true.
func runUntil(t *testing.T, kind masters.Kind, guard chaos.Guard, enough func(Counts) bool) (Config, Result) {
	t.Helper()
	ctx, interrupt := context.WithCancel(testenv.Bounded(t))
	c := testConfig(t, kind, guard)
	c.Report = func(counts Counts) {
		if enough(counts) {
			interrupt()
		}
	}

	result, err := Run(ctx, c)
	require.NoError(t, errors.Join(err, c.Pool.Close()))
	require.True(t, result.Interrupted, "the soak finished by itself: %+v", result)
	return c, result
}

// startRunner starts a soak on embedded masters and without faults, and stops it after the test.
func startRunner(t *testing.T) *runner {
	t.Helper()
	return startRunnerWith(t, testConfig(t, embedded.Kind, chaos.GuardReadsWrites))
}

// startMastersOnly is like startRunner, but has no clients, whose requests could time out on a busy machine.
func startMastersOnly(t *testing.T) *runner {
	t.Helper()
	c := testConfig(t, embedded.Kind, chaos.GuardReadsWrites)
	c.Clients = 0
	return startRunnerWith(t, c)
}

func startRunnerWith(t *testing.T, c Config) *runner {
	t.Helper()
	r := newRunner(testenv.Bounded(t), c, io.Discard)
	t.Cleanup(func() {
		const keepLogs = false
		require.NoError(t, errors.Join(r.close(keepLogs), c.Pool.Close()))
		r.fail(nil) // cancels the runner's context
	})
	require.NoError(t, r.start())
	return r
}

// testConfig configures a soak on five masters that soon has a stale holder.
func testConfig(t *testing.T, kind masters.Kind, guard chaos.Guard) Config {
	t.Helper()
	scheme, err := schemes.ByName("redlock")
	require.NoError(t, err)
	const slowdown = 1 << doublings // 4 with the race detector, and otherwise 1
	const ttl = slowdown * 300 * time.Millisecond
	c := Config{
		Pool:      masters.NewPool(kind, t.TempDir()),
		Scheme:    scheme,
		Guard:     guard,
		Clients:   4,
		Length:    24 * time.Hour, // the tests stop the soak themselves
		TTL:       ttl,
		Phase:     10 * ttl,
		Folder:    t.TempDir(),
		doublings: doublings,
	}
	c.Seed = findSeedWithTwoEarlyPauses(c)
	return c
}

// findSeedWithTwoEarlyPauses returns the first seed that pauses two holders before their writes, for
// longer than their leases, early in the first phase.
func findSeedWithTwoEarlyPauses(c Config) uint64 {
	for countEarlyPauses(c) != 2 {
		c.Seed++
	}
	return c.Seed
}

// countEarlyPauses counts the pauses before a write in the first third of the first phase.
func countEarlyPauses(c Config) (n int) {
	for _, f := range c.plan(0) {
		if f.At < c.Phase/3 && f.Point == chaos.BeforeWrite {
			n++
		}
	}
	return n
}

// recentEvent returns the first event of the given kind that the journal still has in memory.
func recentEvent(t *testing.T, r *runner, kind chaos.Kind) chaos.Event {
	t.Helper()
	r.journal.mu.Lock()
	defer r.journal.mu.Unlock()
	i := slices.IndexFunc(r.journal.last, func(e chaos.Event) bool { return e.Kind == kind })
	require.NotEqual(t, -1, i, "no event of kind %q in %v", kind, r.journal.last)
	return r.journal.last[i]
}
