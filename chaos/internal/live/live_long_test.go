//go:build long

package live_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/external/testlock"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/live/resource"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/kindstest"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// These tests run scenarios on live masters. A scheme is a lock implementation, and a guard is the
// check that the protected resource makes. Embedded masters run inside the test process, and cannot
// simulate every fault. After each run, Play sets Available if a client can still get the lock.

// This test runs each scenario once, with redlock if possible. The simulation and
// TestFullPlayEndsAsExpected cover the other schemes and guards.
func TestPlayEndsAsExpected(t *testing.T) {
	pool := masterstest.NewPool(t, masterstest.ProcessOrEmbedded(t))
	tests := map[string]func(*testing.T){}
	for _, scenario := range scenarios.All() {
		scheme := "redlock"
		if _, ok := scenario.Expect[scheme]; !ok {
			scheme = slices.Min(slices.Collect(maps.Keys(scenario.Expect))) // the first by name
		}
		guard := differingGuards(scenario, scheme)[0] // the weakest
		tests[fmt.Sprintf("%s/%s/%s", scenario.Name, scheme, guard)] = func(t *testing.T) {
			checkOutcome(t, pool, scenario, scheme, guard)
		}
	}

	runInParallel(t, tests)
}

// checkOutcome runs a scenario, and checks that it has the expected outcome for the expected reason.
func checkOutcome(t *testing.T, pool *masters.Pool, scenario chaos.Scenario, scheme string, guard chaos.Guard) {
	t.Helper()
	want := scenario.Expect[scheme][guard]

	result := runScenario(t, pool, scenario.Name, scheme, guard)

	verdict, details := result.Verdict, describe(result)
	// The run has no outcome to check if these masters, or this machine, cannot inject its fault.
	if errors.Is(result.Err, masters.ErrKind) {
		assert.Equal(t, embedded.Kind.String(), pool.String(), "only embedded masters may lack a fault: %v", result.Err)
		assert.Equal(t, chaos.Inconclusive, verdict.Outcome, details)
		return
	}
	if errors.Is(result.Err, masters.ErrUnsupported) {
		testenv.Compiler(t) // a missing compiler is the only reason to skip
	}

	assertOutcome(t, want, result)
	if verdict.Deadlocks == 0 {
		assert.True(t, result.Available, details)
	}

	// If an unguarded run breaks without getting stuck, the cause must be two holders at once.
	breaksUnguarded := want == chaos.Breaks && guard == chaos.NoGuard
	stuck := verdict.Deadlocks+verdict.Orphans > 0
	sellsStock := scenario.Items != 0
	if breaksUnguarded && !stuck && !sellsStock {
		assertBrokenByTwoHolders(t, scheme, result)
	}
}

// assertBrokenByTwoHolders checks that two holders overlapped, and lost an update if both could write.
func assertBrokenByTwoHolders(t *testing.T, schemeName string, result live.Result) {
	t.Helper()
	assert.Positive(t, result.Verdict.Overlaps, describe(result))
	scheme, err := schemes.ByName(schemeName)
	require.NoError(t, err)
	if !scheme.SeveralHolders { // scenarios with several holders have no second writer
		assert.Positive(t, result.Verdict.LostUpdates, describe(result))
	}
}

// In consul #18271 the holder learns of the loss seconds after another client has the lock.
func TestHolderSeesItsLossBeforeAnotherClientIsGrantedOnEachKind(t *testing.T) {
	const runs = 1
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) { checkLossIsSeenInTime(t, c, runs) })
}

// checkLossIsSeenInTime checks, in several runs, that a partitioned holder stops working before the
// next client acquires the lock.
func checkLossIsSeenInTime(t *testing.T, c masters.Config, runs int) {
	t.Helper()
	pool := masterstest.NewPool(t, c.Kind)
	tests := map[string]func(*testing.T){}
	for n := range runs {
		tests[fmt.Sprint(n)] = func(t *testing.T) {
			result := runScenario(t, pool, "watchdog-cut", "redlock-watchdog", chaos.NoGuard)

			loss := requireEvent(t, result.History, "1", chaos.Left)
			nextGrant := requireEvent(t, result.History, "2", chaos.Acquired)
			assert.Less(t, loss.At, nextGrant.At, "history:\n%s", result.History)
		}
	}

	runInParallel(t, tests)
}

// This is the race in "Why failover-based implementations are not enough" in the Redis documentation.
// Fencing does not help, because the replica lacks the last increment of the token counter too.
func TestFailoverGrantsTheSameTokenTwiceOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		if c.Kind == embedded.Kind {
			return // embedded masters have no replicas
		}

		result := runScenario(t, masterstest.NewPool(t, c.Kind), "failover", "single-failover", chaos.GuardReadsWrites)

		before := requireEvent(t, result.History, "1", chaos.Acquired)
		after := requireEvent(t, result.History, "2", chaos.Acquired)
		assert.Equal(t, before.Token, after.Token, describe(result))
		assert.Positive(t, result.Verdict.LostUpdates, describe(result))
	})
}

func TestPlayReportsAFaultThatTheMachineCannotInject(t *testing.T) {
	server := testenv.RedisServer(t)
	// A machine with redis-server and no C compiler cannot step a server's clock.
	t.Setenv(testenv.ServerVar, server)
	t.Setenv("PATH", t.TempDir())
	_, err := exec.LookPath("cc")
	require.Error(t, err, "the compiler must be hidden")

	result := runScenario(t, masterstest.NewPool(t, masters.Process), "clock-jump", "redlock", chaos.NoGuard)

	assert.ErrorIs(t, result.Err, masters.ErrUnsupported)
	assert.Equal(t, chaos.Inconclusive, result.Verdict.Outcome)
}

func TestPlayReportsALockProgramThatFailsAfterTheRun(t *testing.T) {
	// The program serves only its first client, because mkdir fails from then on. So the scenario
	// succeeds, but the new client that checks the lock's availability afterward fails.
	const servesOneClient = `
		marker=$1
		mkdir "$marker" || exit 1
		while read request; do
			echo "{\"granted\":true}"
		done`
	marker := filepath.Join(t.TempDir(), "served")
	program := fmt.Sprintf("sh -c '%s' sh %s", servesOneClient, marker)

	result, err := live.Play(testenv.Bounded(t), live.Run{
		Pool:     masterstest.NewPool(t, embedded.Kind),
		Scenario: chaos.Scenario{TTL: time.Second, Play: func(s *chaos.Script) { s.Client(1).Acquire() }},
		Scheme:   chaos.Scheme{Name: "mine", Program: program, Masters: 1},
		Guard:    chaos.NoGuard,
	})

	require.NoError(t, err)
	assert.NoError(t, result.Err)
	assert.False(t, result.Available)
	lastEvent := result.History[len(result.History)-1]
	assert.Regexp(t, "^no client could get the lock after the run", lastEvent.Text)
}

func TestPlayLeavesNothingWhenItIsInterruptedOnEachKind(t *testing.T) {
	testenv.LeavesNoGoroutine(t)
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		pool := masters.NewPool(c.Kind, c.Dir)
		ctx, interrupt := context.WithCancelCause(testenv.Bounded(t))
		errInterrupted := errors.New("interrupted by the test")
		run := newRun(t, pool, "gc-pause", "redlock", chaos.NoGuard)
		run.Each = func(e chaos.Event) {
			if e.Kind == chaos.Began { // client 1 is now paused
				interrupt(errInterrupted)
			}
		}

		_, err := live.Play(ctx, run)

		assert.ErrorIs(t, err, errInterrupted)
		require.NoError(t, pool.Close())
		// Wait4 fails with ECHILD only if this process has no children at all, running or exited.
		const anyChild = -1
		pid, err := syscall.Wait4(anyChild, nil, syscall.WNOHANG, nil)
		assert.ErrorIs(t, err, syscall.ECHILD, "a child process is left; Wait4 returned %d", pid)
	})
}

// The masters must be reused even though the scenario crashes one of them.
func TestRunsOnOnePoolReuseItsMastersOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		pool := masterstest.NewPool(t, c.Kind)
		assertOutcome(t, chaos.Holds, runScenario(t, pool, "crash-aof", "redlock", chaos.NoGuard))
		afterFirstRun := peekDurableMasterA(t, pool)

		assertOutcome(t, chaos.Holds, runScenario(t, pool, "crash-aof", "redlock", chaos.NoGuard))

		assert.Same(t, afterFirstRun, peekDurableMasterA(t, pool))
	})
}

// peekDurableMasterA returns the pool's master A with an append-only file, and leaves it in the pool.
func peekDurableMasterA(t *testing.T, pool *masters.Pool) *masters.Master {
	t.Helper()
	taken, err := pool.Take(testenv.Bounded(t), 1, masters.AOFAlways)
	require.NoError(t, err)
	a := taken[0]
	require.NoError(t, pool.Return(taken))
	return a
}

func TestPlayOnExistingMastersDeletesOnlyItsOwnKeys(t *testing.T) {
	urls := masterstest.StartExistingOf(t, masterstest.ProcessOrEmbedded(t), 5)
	pool := masterstest.NewPool(t, masters.Existing(urls))
	owner, err := masters.NewClient(urls[0])
	require.NoError(t, err)
	defer owner.Close()
	// This key has the harness's default lock name. After each run, it must be the only key left.
	const ownersKey = "quorumlock-chaos"
	masterstest.Do(t, owner, "SET", ownersKey, "of another user")

	for _, scheme := range []string{"single", "redlock"} {
		t.Run("deletes the keys of "+scheme, func(t *testing.T) {
			result := runScenario(t, pool, "gc-pause", scheme, chaos.GuardReadsWrites)

			assertOutcome(t, chaos.Holds, result)
			assert.True(t, result.Available, describe(result))
			assert.Equal(t, ownersKey, masterstest.Do(t, owner, "KEYS", "*"))
		})
	}

	t.Run("refuses a clock jump", func(t *testing.T) {
		result := runScenario(t, pool, "clock-jump", "redlock", chaos.NoGuard)

		require.ErrorIs(t, result.Err, masters.ErrUnsupported)
		assert.Equal(t, chaos.Inconclusive, result.Verdict.Outcome)
	})
}

func TestPlayUsesRealResources(t *testing.T) {
	t.Run("file", func(t *testing.T) {
		stores, err := resource.Files()
		require.NoError(t, err)
		checkGuardProtects(t, stores)
	})

	t.Run("redis", func(t *testing.T) {
		m := masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1})[0]
		stores, err := resource.Redis(m.URL(m.Addr()), "test")
		require.NoError(t, err)
		checkGuardProtects(t, stores)
	})

	t.Run("postgres", func(t *testing.T) {
		stores, err := resource.StartPostgres(testenv.Bounded(t))
		if errors.Is(err, masters.ErrUnsupported) {
			testenv.Missing(t, err.Error())
		}
		require.NoError(t, err)
		checkGuardProtects(t, stores)
	})
}

// checkGuardProtects checks that a paused holder corrupts a store only without a guard. It closes
// stores.
func checkGuardProtects(t *testing.T, stores resource.Stores) {
	t.Helper()
	pool := masterstest.NewPool(t, embedded.Kind)

	unguarded := runScenarioOn(t, stores, pool, "gc-pause", "redlock", chaos.NoGuard)
	guarded := runScenarioOn(t, stores, pool, "gc-pause", "redlock", chaos.GuardReadsWrites)
	marked := runScenarioOn(t, stores, pool, "gc-pause", "redlock-published", chaos.GuardMark)

	assertOutcome(t, chaos.Breaks, unguarded)
	assertOutcome(t, chaos.Holds, marked)
	assertOutcome(t, chaos.Holds, guarded)
	assert.Equal(t, 1, guarded.Verdict.Refusals, describe(guarded))
	require.NoError(t, stores.Close())
}

// The lock program asks its masters one at a time. The harness holds the first request for 10 ms
// while it waits for the others. That is more than a sixteenth of the 150 ms lease, so the harness
// must assume that the request may have timed out.
func TestInterruptIsInconclusiveIfARequestMayHaveTimedOut(t *testing.T) {
	const masterCount, afterRoundTrips = 3, 1
	scenario := chaos.Scenario{
		TTL:  150 * time.Millisecond,
		Play: func(s *chaos.Script) { s.Client(1).Interrupt(chaos.CallAcquire, afterRoundTrips) },
	}
	scheme := chaos.Scheme{Name: "mine", Program: testlock.Command(masterCount, "in-turn"), Masters: masterCount}
	run := live.Run{
		Pool:     masterstest.NewPool(t, embedded.Kind),
		Scenario: scenario,
		Scheme:   scheme,
		Guard:    chaos.NoGuard,
	}

	result, err := live.Play(testenv.Bounded(t), run)

	require.NoError(t, err)
	require.ErrorIs(t, result.Err, live.ErrBusy)
	assert.Equal(t, chaos.Inconclusive, result.Verdict.Outcome)
}

// differingGuards returns one guard for each expected outcome, and always full fencing. "make
// chaos" runs all guards.
func differingGuards(s chaos.Scenario, scheme string) (guards []chaos.Guard) {
	seen := map[chaos.Outcome]bool{}
	for _, guard := range s.Guards(scheme) {
		if outcome := s.Expect[scheme][guard]; !seen[outcome] || guard == chaos.GuardReadsWrites {
			guards = append(guards, guard)
			seen[outcome] = true
		}
	}
	return guards
}

// runInParallel runs more subtests at once than there are CPUs, because they mostly wait for leases
// to expire.
func runInParallel(t *testing.T, tests map[string]func(*testing.T)) {
	const maxRuns = 20 // the limits on processes and ports do not grow with the CPUs
	free := make(chan struct{}, min(3*runtime.GOMAXPROCS(0), maxRuns))
	var all sync.WaitGroup
	for name, test := range tests {
		free <- struct{}{}
		all.Go(func() {
			defer func() { <-free }()
			t.Run(name, test)
		})
	}
	all.Wait()
}
