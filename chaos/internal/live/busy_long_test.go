//go:build long

package live

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// The first attempt times out, so the run succeeds only if a retry has a longer master timeout.
func TestPlayUntilReachedWaitsLongerForSlowMasters(t *testing.T) {
	scheme, err := schemes.ByName("redlock-one")
	require.NoError(t, err)
	const ttl, noRetries = time.Minute, 0
	roundTrip := schemes.MasterTimeout(ttl, noRetries) * 11 / 10 // 10% beyond the first timeout
	slow := chaos.Scenario{TTL: ttl, Play: func(s *chaos.Script) {
		s.Client(1).SetDistance(roundTrip/2, "A") // the latency in each direction
		s.Client(1).TryAcquire()
		s.ExpectHolders(1) // sets result.Err if the attempt timed out
		s.Client(1).Leave()
	}}
	slow.Expect = map[string]chaos.Expectation{scheme.Name: {chaos.NoGuard: chaos.Holds}}
	r := Run{Pool: masterstest.NewPool(t, embedded.Kind), Scenario: slow, Scheme: scheme, Guard: chaos.NoGuard}

	result, _, err := PlayUntilReached(testenv.Bounded(t), r, func(Result) {})

	require.NoError(t, err)
	assert.NoError(t, result.Err)
}

// After a scenario, Play checks that the lock is still available. With a lease of 1 ms, even the
// timers of an idle machine are late enough to count as a stall, so Play must repeat a failed check
// with a longer lease.
func TestPlayChecksAvailabilityAgainAfterAStall(t *testing.T) {
	t.Parallel()
	// This lock program refuses the lock if it was opened with a TTL of 1 ms, and otherwise grants it.
	const program = `sh -c 'granted=true; while read request; do
		case $request in *ttl_ms\":1,*) granted=false; esac
		echo "{\"granted\":$granted}"
	done'`

	result, err := Play(testenv.Bounded(t), Run{
		Pool:     masterstest.NewPool(t, embedded.Kind),
		Scenario: chaos.Scenario{TTL: time.Millisecond, Play: func(*chaos.Script) {}},
		Scheme:   chaos.Scheme{Name: "mine", Program: program, Masters: 1},
		Guard:    chaos.NoGuard,
	})

	require.NoError(t, err)
	require.NoError(t, result.Err)
	assert.True(t, result.Available, "history:\n%s", result.History)
}
