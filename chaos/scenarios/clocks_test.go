package scenarios_test

import (
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

// A scenario without the field would fail on machines that cannot step the clock of a real server.
func TestScenariosDeclareThatTheyStepAMastersClock(t *testing.T) {
	for _, scenario := range scenarios.All() {
		steps := false
		for name := range scenario.Expect {
			scheme, err := schemes.ByName(name)
			must(t, err)
			history, _, err := sim.Play(scenario, scheme, scenario.Guards(name)[0], nil)
			must(t, err)
			for _, e := range history {
				steps = steps || e.Kind == chaos.Began && strings.Contains(e.Text, "its clock jumps")
			}
		}
		if steps != scenario.StepsMasterClock {
			t.Errorf("%s: StepsMasterClock must be %v", scenario.Name, steps)
		}
	}
}
