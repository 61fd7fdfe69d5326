//go:build long

package play

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
)

// A scenario runs only one timing, but readers apply its result to all timings. So a story in which the
// lock holds must either warn that this is "no guarantee", or survive a search of random timings with
// the same kind of fault.
func TestStoriesThatHoldWarnIfTheSearchFindsCorruption(t *testing.T) {
	const firstSeed, schedules = 0, 200
	faultOfScenario := map[string]string{
		"gc-pause":                   "client-pause",
		"gc-pause-before-write-of-2": "client-pause",
		"delayed-write":              "late-write",
		"pause-in-acquire":           "late-packets",
		"clock-jump":                 "master-clock-forward",
		"clock-jump-alone":           "master-clock-forward",
		"crash-no-persistence":       "master-amnesia",
		"flush":                      "master-disk-loss",
		"flush-alone":                "master-disk-loss",
		"crash-alone":                "master-amnesia",
		"failover-after-wrong-clock": "lost-memory-and-clock",
		"bare-token":                 "bare-token",
		overview.ServerDown:          "master-hang",
	}

	forEachExplainedRun(t, func(t *testing.T, r *Run) {
		claimsSafety := r.Outcome == chaos.Holds && !strings.Contains(r.Why, "no guarantee")
		if !claimsSafety {
			return
		}
		const workload = "counter 2x1 0" // two clients increment a counter once each, with seed 0
		fault := faultOfScenario[r.Scenario]
		if r.Scenario == overview.ServerDies { // its fault depends on the lock
			fault = overview.Faults(r.Scenario, r.Plan.Scheme)[0]
		}
		plan := fmt.Sprintf("%s %s %s %s", r.Plan.Scheme, fault, r.Plan.Guard, workload)

		found, err := Search(plan, firstSeed, schedules)

		require.NoError(t, err)
		assert.Positive(t, found.Reached, "no schedule was conclusive")
		assert.False(t, found.Damage, "the story says %q, but this plan corrupts the data: %s", r.Why, found.Plan)
	})
}
