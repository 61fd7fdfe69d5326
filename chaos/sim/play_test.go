package sim

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
)

// slowBackend takes some time before each step that concerns a master, as a busy Docker engine does.
type slowBackend struct {
	*backend
	takes time.Duration
}

func (b slowBackend) Master(name string) (chaos.BackendMaster, error) {
	b.Wait(b.takes)
	return b.backend.Master(name)
}

// The harness does not stall meanwhile, so only the script can notice that a lease has ended before its fault.
func TestPlayReportsNoBreakBecauseAFaultIsSlow(t *testing.T) {
	var r Runner
	defer r.Close()
	for _, scenario := range scenarios.All() {
		for name, expected := range scenario.Expect {
			if expected[chaos.NoGuard] != chaos.Holds {
				continue
			}
			for _, takes := range []time.Duration{scenario.TTL / 3, scenario.TTL * 9 / 10, scenario.TTL * 3 / 2} {
				b := r.newBackend(scenario, schemeNamed(t, name), chaos.NoGuard)
				h, v, _ := b.play(slowBackend{b, takes}, nil)
				missed := scenario.Name == "leader-killed" && takes > scenario.TTL
				if v.Outcome == chaos.Breaks || missed && v.Outcome != chaos.Inconclusive {
					t.Errorf("%s, %s, with faults that take %v: %s\n%s", scenario.Name, name, takes, v.Outcome, h)
				}
			}
		}
	}
}
