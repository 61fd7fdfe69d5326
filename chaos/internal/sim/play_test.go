package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
)

// slowBackend takes some time before each step that concerns a master, as a busy Docker engine does.
type slowBackend struct {
	*backend
	delay time.Duration
}

func (b slowBackend) Master(name string) (chaos.BackendMaster, error) {
	b.Wait(b.delay)
	return b.backend.Master(name)
}

// The harness itself does not stall during a slow step, so only the script can notice that a lease
// expired before its fault took effect.
func TestPlayReportsNoBreakBecauseAFaultIsSlow(t *testing.T) {
	var r Runner
	defer r.Close()

	for _, scenario := range scenarios.All() {
		delays := []time.Duration{
			scenario.TTL / 3,      // three steps use up the lease
			scenario.TTL * 9 / 10, // one step almost does
			scenario.TTL * 3 / 2,  // one step outlasts it
		}
		for name, expected := range scenario.Expect {
			if expected[chaos.NoGuard] != chaos.Holds {
				continue // only a lock that should hold can be blamed wrongly
			}
			for _, delay := range delays {
				t.Run(fmt.Sprintf("%s/%s/%v", scenario.Name, name, delay), func(t *testing.T) {
					b := r.newBackend(scenario, schemeNamed(t, name), chaos.NoGuard)

					history, verdict, _ := b.play(slowBackend{backend: b, delay: delay}, nil)

					assert.NotEqual(t, chaos.Breaks, verdict.Outcome, "history:\n%v", history)

					// leader-killed tests nothing unless the leader dies while client 1 holds the lock.
					faultMissesTheLease := scenario.Name == "leader-killed" && delay > scenario.TTL
					if faultMissesTheLease {
						assert.Equal(t, chaos.Inconclusive, verdict.Outcome, "history:\n%v", history)
					}
				})
			}
		}
	}
}
