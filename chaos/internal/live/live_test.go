package live_test

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/external/testlock"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/live/agent"
	"github.com/quorumlock/quorumlock/chaos/internal/live/resource"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/kindstest"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// TestMain lets this test binary double as the client processes and as a lock program.
func TestMain(m *testing.M) {
	logging.Disable()
	testlock.RunIfAsked()
	agent.RunClientIfChild()
	os.Exit(m.Run())
}

// newRun returns a run of the named scenario and scheme.
func newRun(t *testing.T, pool *masters.Pool, scenarioName, schemeName string, guard chaos.Guard) live.Run {
	t.Helper()
	scenario, err := scenarios.ByName(scenarioName)
	require.NoError(t, err)
	scheme, err := schemes.ByName(schemeName)
	require.NoError(t, err)
	return live.Run{Pool: pool, Scenario: scenario, Scheme: scheme, Guard: guard}
}

// runScenario runs a scenario against a resource in memory, and retries if the machine is too slow.
func runScenario(t *testing.T, pool *masters.Pool, scenario, scheme string, guard chaos.Guard) live.Result {
	t.Helper()
	return runScenarioOn(t, resource.Memory, pool, scenario, scheme, guard)
}

// runScenarioOn is like runScenario, but keeps the resource in stores.
func runScenarioOn(
	t *testing.T, stores resource.Stores, pool *masters.Pool, scenario, scheme string, guard chaos.Guard,
) live.Result {
	t.Helper()
	run := newRun(t, pool, scenario, scheme, guard)
	run.Stores = stores
	result, _, err := live.PlayUntilReached(testenv.Bounded(t), run, func(missed live.Result) {
		t.Logf("not reached: %v", missed.Err)
	})
	require.NoError(t, err)
	return result
}

// describe formats a result for a failure message.
func describe(result live.Result) string {
	return fmt.Sprintf("verdict: %+v\nerror: %v\nhistory:\n%s", result.Verdict, result.Err, result.History)
}

// assertOutcome checks that a run completed its script and had the given outcome.
func assertOutcome(t *testing.T, want chaos.Outcome, result live.Result) {
	t.Helper()
	assert.NoError(t, result.Err, "history:\n%s", result.History)
	assert.Equal(t, want, result.Verdict.Outcome, describe(result))
}

// requireEvent returns a client's first event of the given kind, which must exist.
func requireEvent(t *testing.T, h chaos.History, actor string, kind chaos.Kind) chaos.Event {
	t.Helper()
	i := slices.IndexFunc(h, func(e chaos.Event) bool { return e.Actor == actor && e.Kind == kind })
	require.NotEqual(t, -1, i, "client %s has no event %q:\n%s", actor, kind, h)
	return h[i]
}

// In the scenario gc-pause, client 1 is paused until its lease has expired and client 2 has acquired
// the lock. The two holders therefore overlap, and the guard must refuse the late write of client 1.
func TestGuardRefusesAPausedHoldersWriteOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		result := runScenario(t, masterstest.NewPool(t, c.Kind), "gc-pause", "redlock", chaos.GuardReadsWrites)

		assert.Equal(t, 1, result.Verdict.Overlaps, describe(result))
		assert.Equal(t, 1, result.Verdict.Refusals, describe(result))
		requireEvent(t, result.History, "1", chaos.Refused)
	})
}

// The script expects the lock to refuse client 2. If the lock is granted instead, Play must report a
// broken lock, and not an error in the script.
func TestPlayReportsALockThatIsGrantedTwice(t *testing.T) {
	broken, err := schemes.ByName("no-lock") // it grants every attempt
	require.NoError(t, err)
	pool := masterstest.NewPool(t, embedded.Kind)

	tests := []struct {
		name          string
		expectRefusal func(*chaos.Client)
	}{
		{name: "held", expectRefusal: (*chaos.Client).ExpectHeld},
		{name: "no quorum", expectRefusal: (*chaos.Client).ExpectNoQuorum},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			scenario := chaos.Scenario{Name: tt.name, TTL: time.Minute, Play: func(s *chaos.Script) {
				s.Client(1).Acquire()
				tt.expectRefusal(s.Client(2))
			}}
			run := live.Run{Pool: pool, Scenario: scenario, Scheme: broken, Guard: chaos.GuardReadsWrites}

			result, err := live.Play(testenv.Bounded(t), run)

			require.NoError(t, err)
			assertOutcome(t, chaos.Breaks, result)
		})
	}
}

// Each scenario needs something that its scheme lacks, so a retry would be pointless. The runs have no
// pool, so any attempt to start a master would fail the test.
func TestPlayStartsNothingIfTheLockCannotReachTheState(t *testing.T) {
	tests := []struct {
		name           string
		runWithoutPool live.Run
	}{
		{name: "no lease", runWithoutPool: live.Run{
			Scenario: chaos.Scenario{EndsLease: true},
			Scheme:   chaos.Scheme{Masters: 5, NoLease: true},
		}},
		{name: "too few servers", runWithoutPool: live.Run{
			Scenario: chaos.Scenario{MinServers: 3},
			Scheme:   chaos.Scheme{Masters: 1},
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			result, attempts, err := live.PlayUntilReached(testenv.Bounded(t), tt.runWithoutPool, nil)

			require.NoError(t, err)
			assert.Equal(t, 1, attempts)
			assert.Equal(t, chaos.Inconclusive, result.Verdict.Outcome)
			assert.ErrorIs(t, result.Err, masters.ErrUnsupported)
		})
	}
}

// Both clients read the same value, but the write of client 1 is still delayed in the network when the
// script ends. The update of client 2 is lost only if Play then delivers that write.
func TestPlayDeliversAHeldWriteBeforeItsVerdict(t *testing.T) {
	scheme, err := schemes.ByName("single")
	require.NoError(t, err)
	endsEarly := chaos.Scenario{TTL: time.Minute, Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Read()
		one.SendWrite() // the script never delivers it
		one.Leave()     // releases the lock
		one.Die()
		two.Acquire()
		two.Read()
		two.Write()
		two.Leave()
	}}
	run := live.Run{
		Pool:     masterstest.NewPool(t, embedded.Kind),
		Scenario: endsEarly,
		Scheme:   scheme,
		Guard:    chaos.NoGuard,
	}

	result, err := live.Play(testenv.Bounded(t), run)

	require.NoError(t, err)
	assert.Equal(t, chaos.Breaks, result.Verdict.Outcome, describe(result))
	assert.Equal(t, 1, result.Verdict.LostUpdates, describe(result))
}
