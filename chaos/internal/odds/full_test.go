//go:build full

package odds

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests compare the formulas and the sampling with more simulated runs than make test has time for.

func TestFullRiskAgreesWithTheRealClientOnRandomNumbers(t *testing.T) {
	const seedsPerShape = 12
	checkEachFormula(t, seedsPerShape*len(shapes), size{runs: 300, events: 25_000})
}

func TestFullRiskSaysNeverOnlyWhereNoRunBreaks(t *testing.T) {
	checkGuarantees(t, usualSize)
}

func TestFullSimulateAgreesWithEachPreset(t *testing.T) {
	for _, preset := range Presets() {
		t.Run(preset.Word, func(t *testing.T) {
			checks, err := Simulate(t.Context(), mustParse(t, "preset="+preset.Word))

			require.NoError(t, err)
			for _, c := range checks {
				assert.True(t, c.Agrees, describeCheck(c))
			}
		})
	}
}

func TestFullStrataMatchRunsAtRandomMoments(t *testing.T) {
	tests := []struct {
		name     string
		settings string
		row      Row
		fault    Fault
		runs     int // enough to see two holders as often as checkStrata requires
	}{
		{
			name:     "a long queue",
			settings: "lease=1s,work=300ms,rate=2.5/s",
			row:      MastersRow(1),
			fault:    ClockJump,
			runs:     600,
		},
		{
			name:     "a slow network",
			settings: "lease=1s,work=100ms,rate=2/s,round-trip=40ms",
			row:      MastersRow(1),
			fault:    ClockJump,
			runs:     4000,
		},
		{
			name:     "shortened jobs",
			settings: "lease=8s,work=80s,rate=15/h", // a lease at which waiters notice a clock jump
			row:      MastersRow(1),
			fault:    ClockJump,
			runs:     1500,
		},
		{
			name:     "no queue",
			settings: "lease=2s,work=1s,rate=30/min,losers=skip",
			row:      MastersRow(1),
			fault:    ClockJump,
			runs:     2000,
		},
		{
			name:     "at least two jobs",
			settings: "lease=4s,work=1s,rate=10/min,outage=6s,down-after=2s,clients=3",
			row:      SentinelRow(),
			fault:    Cut,
			runs:     1000,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			checkStrata(t, mustParse(t, tt.settings), tt.row, tt.fault, tt.runs)
		})
	}
}
