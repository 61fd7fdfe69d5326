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

// The lease outlasts the test, so only the fault can explain why master C lacks the lock's key.
func TestFaultLeavesOnlyItsMasterWithoutTheKey(t *testing.T) {
	scheme, err := schemes.ByName("redlock")
	require.NoError(t, err)
	others := []string{"A", "B", "D", "E"}

	tests := []struct {
		name             string
		acquireWithFault func(*chaos.Script)
	}{
		{
			name: "kill",
			acquireWithFault: func(s *chaos.Script) {
				s.Client(1).Acquire()
				s.AwaitKey(s.Masters()...)
				s.Kill("C")
				s.Start("C")
			},
		},
		{
			name: "clock jump",
			acquireWithFault: func(s *chaos.Script) {
				s.Client(1).Acquire()
				s.AwaitKey(s.Masters()...)
				s.StepClock("C", 2*s.TTL)
				s.StepClock("C", -2*s.TTL) // or the others would look restarted beside its uptime, and wait for a TTL
			},
		},
		{
			name: "partition",
			acquireWithFault: func(s *chaos.Script) {
				s.Client(1).Partition("C")
				s.Client(1).Acquire()
				s.AwaitKey(others...)
			},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var withKey []string
			scenario := chaos.Scenario{TTL: time.Minute, Play: func(s *chaos.Script) {
				tt.acquireWithFault(s)
				withKey = s.MastersWithKey()
				s.Client(1).Leave()
			}}
			scenario.Expect = map[string]chaos.Expectation{scheme.Name: {chaos.NoGuard: chaos.Holds}}
			run := Run{
				Pool:      masterstest.NewPool(t, embedded.Kind),
				Scenario:  scenario,
				Scheme:    scheme,
				Guard:     chaos.NoGuard,
				doublings: 3, // longer timeouts, for a busy machine
			}

			result, _, err := PlayUntilReached(testenv.Bounded(t), run, func(missed Result) {
				t.Logf("not reached: %v", missed.Err)
			})

			require.NoError(t, err)
			require.NoError(t, result.Err)
			assert.Equal(t, others, withKey, "history:\n%s", result.History)
		})
	}
}
