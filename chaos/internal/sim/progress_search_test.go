//go:build !race

package sim

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
)

func TestSearchFindsThatEveryLockMakesProgress(t *testing.T) {
	cells := Cells(schemes.All(), ProgressFaults(), chaos.Guards(), randomWorkloads)

	for cell, found := range SearchAll(t.Context(), cells, Budget{Schedules: 25}, new(Progress)) {
		assert.Equal(t, chaos.Holds, found.Outcome(),
			"%s after %d schedules: %v", cellName(cell), found.Runs, found.Worst)
	}
}

func TestSearchFindsNoStallOnEvenNumbersOfMasters(t *testing.T) {
	locks := []chaos.Scheme{
		schemeNamed(t, "redlock/6"),
		schemeNamed(t, "redlock-slots/4"),
		schemeNamed(t, "redlock-shared/4"),
		schemeNamed(t, "redlock-shared/6"),
	}
	cells := Cells(locks, ProgressFaults(), chaos.Guards(), randomWorkloads)

	for cell, found := range SearchAll(t.Context(), cells, Budget{Schedules: 10}, new(Progress)) {
		assert.NotEqual(t, chaos.Breaks, found.Outcome(), "%s: %v", cellName(cell), found.Worst)
	}
}

// Each of these plans exposes a bug that stalls the lock. They are stored because the search can need
// hundreds of schedules to generate a similar one.
func TestRunMakesProgressInHardPlans(t *testing.T) {
	plans, err := os.ReadFile("testdata/progress.txt")
	require.NoError(t, err)

	for line := range strings.Lines(string(plans)) {
		plan := mustParsePlan(t, strings.TrimSpace(line))

		verdict := Run(schemeNamed(t, plan.Scheme), plan, nil).Verdict

		assert.Equal(t, chaos.Holds, verdict.Outcome, "%s: %s", verdict.Stall, plan.Replay())
	}
}

// In a service plan, the clients keep requesting the lock for the duration given by "for=".
func TestParsePlanRefusesInvalidServiceSettings(t *testing.T) {
	const validPlan = "redlock any no-guard counter 2x1 5"
	tests := []struct {
		name     string
		settings string
	}{
		{name: "misspelled waits", settings: "wait"},
		{name: "leads without a duration", settings: "leads"},
		{name: "rest without a duration", settings: "rest=1s"},
		{name: "empty duration", settings: "for="},
		{name: "negative duration", settings: "for=-1s"},
		{name: "duration too long", settings: "for=2h"},
		{name: "lease too short", settings: "for=1s lease=1ms"},
		{name: "unsupported fault", settings: "for=1s 1@1:amnesia,A"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := ParsePlan(validPlan + " " + tt.settings)

			assert.Error(t, err)
		})
	}
}

// Client 4 holds a shared lock while masters B, C and E reboot in turn, and both writers stay away.
// Client 3 must still be able to join it as a reader. See mustParsePlan for the format.
func TestReaderJoinsAnotherAfterThreeMastersHaveRebooted(t *testing.T) {
	const (
		service          = "redlock-shared rolling-restart no-guard counter 4x1x174ms 0 waits for=20s lease=2s"
		rollingReboots   = " 1@1.643s:reboot,B,3.775s 1@7.418s:reboot,C,3.775s 1@13.193s:reboot,E,3.775s"
		oneReaderStays   = " 4@1ms:stay,35.518s"
		writersAreAbsent = " 1@1ms:absent,38.518s 2@1ms:absent,38.518s"
	)
	plan := mustParsePlan(t, service+rollingReboots+oneReaderStays+writersAreAbsent)

	verdict := Run(schemeNamed(t, "redlock-shared"), plan, nil).Verdict

	assert.Equal(t, chaos.Holds, verdict.Outcome, "verdict: %+v", verdict)
}
