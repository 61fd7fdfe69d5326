package scenarios_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
)

// A scenario that omitted StepsMasterClock would fail on machines that cannot step a real server's clock.
func TestScenariosDeclareThatTheyStepAMastersClock(t *testing.T) {
	isClockJump := func(e chaos.Event) bool {
		return e.Kind == chaos.Began && strings.Contains(e.Text, "its clock jumps")
	}

	for _, scenario := range scenarios.All() {
		t.Run(scenario.Name, func(t *testing.T) {
			var events chaos.History
			for scheme := range scenario.Expect {
				history, _ := mustRun(t, scenario.Name, scheme, scenario.Guards(scheme)[0])
				events = append(events, history...)
			}

			stepsClock := slices.ContainsFunc(events, isClockJump)
			assert.Equal(t, stepsClock, scenario.StepsMasterClock)
		})
	}
}
