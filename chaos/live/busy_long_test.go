//go:build long || full

package live

import (
	"errors"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestPlayUntilReachedWaitsLongerForSlowMasters(t *testing.T) {
	scheme, err := schemes.ByName("redlock-one")
	testenv.NoError(t, err)
	slow := chaos.Scenario{TTL: time.Minute, Play: func(s *chaos.Script) {
		s.Client(1).SetDistance(schemes.MasterTimeout(time.Minute, 0)*11/20, "A")
		s.Client(1).TryAcquire()
		s.ExpectHolders(1)
		s.Client(1).Leave()
	}, Expect: map[string]chaos.Expectation{scheme.Name: {chaos.NoGuard: chaos.Holds}}}
	r := Run{Pool: masterstest.NewPool(t, embedded.Kind), Scenario: slow, Scheme: scheme, Guard: chaos.NoGuard}
	result, _, err := PlayUntilReached(testenv.Bounded(t), r, func(Result) {})
	testenv.NoError(t, errors.Join(err, result.Err))
}

// The program grants only a lease above 1 ms. With a lease of 1 ms, even the timers of an idle machine are late enough to count as a stall.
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
	testenv.NoError(t, errors.Join(err, result.Err))
	if !result.Available {
		t.Errorf("the lock is reported as unavailable\n%s", result.History)
	}
}
