//go:build long || full

package live

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestPlayUntilReachedWaitsLongerForSlowMasters(t *testing.T) {
	scheme, err := schemes.ByName("redlock-one")
	require.NoError(t, err)
	slow := chaos.Scenario{TTL: time.Minute, Play: func(s *chaos.Script) {
		oneWay := schemes.MasterTimeout(time.Minute, 0) * 11 / 20 // a round trip exceeds the timeout by 10%
		s.Client(1).SetDistance(oneWay, "A")
		s.Client(1).TryAcquire()
		s.ExpectHolders(1)
		s.Client(1).Leave()
	}}
	slow.Expect = map[string]chaos.Expectation{scheme.Name: {chaos.NoGuard: chaos.Holds}}
	r := Run{Pool: masterstest.NewPool(t, embedded.Kind), Scenario: slow, Scheme: scheme, Guard: chaos.NoGuard}

	result, _, err := PlayUntilReached(testenv.Bounded(t), r, func(Result) {})

	require.NoError(t, err)
	assert.NoError(t, result.Err)
}

// The program grants only a lease above 1 ms. With a lease of 1 ms, even the timers of an idle
// machine are late enough to count as a stall.
func TestPlayChecksAvailabilityAgainAfterAStall(t *testing.T) {
	t.Parallel()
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
