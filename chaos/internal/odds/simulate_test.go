package odds

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// mustSimulate compares the formula for one row and fault with simulated runs of the real client.
func mustSimulate(t *testing.T, n Numbers, r Row, f Fault, budget size) Check {
	t.Helper()
	c, err := n.simulate(t.Context(), r, f, budget)
	require.NoError(t, err)
	return c
}

// describeCheck formats both sides of a comparison for a failure message.
func describeCheck(c Check) string {
	return fmt.Sprintf("%s, max-lag %v, %v: formula %s %%, simulated %v",
		c.Row.Name, c.Row.maxLag, c.Fault, c.Risk.text(100), c.DoubleRuns)
}

// The other tests trust the simulation to reject a wrong formula. Here the same runs must agree with
// the real formula, but neither with a tenth of its prediction nor with a promise of no double runs.
func TestSimulateExposesAFormulaThatIsTooLow(t *testing.T) {
	c := mustSimulate(t, Defaults(), MastersRow(1), ClockJump, size{runs: 200, events: 1e6})
	tooLow := Risk{Basis: Formula, DoubleRuns: c.Risk.DoubleRuns / 10}
	never := Risk{Basis: Guarantee}

	assert.True(t, c.Agrees, describeCheck(c))
	assert.False(t, tooLow.Allows(c.DoubleRuns.Estimate), describeCheck(c))
	assert.False(t, never.Allows(c.DoubleRuns.Estimate), describeCheck(c))

	// The printed comparison must flag a disagreement.
	c.Agrees = false
	assert.Contains(t, Defaults().Compare([]Check{c}).String(), "TOO LOW")
}

// About 60 jobs arrive during the partition, while both the old and the new master grant the lock.
func TestSimulateCountsEachDoubleRunDuringAPartition(t *testing.T) {
	n := mustParse(t, "lease=1s,work=200ms,rate=3/s,outage=20s,down-after=1s")

	c := mustSimulate(t, n, SentinelRow(), Cut, size{runs: 5, events: 1e6})

	assert.True(t, c.Agrees, describeCheck(c))
	assert.GreaterOrEqual(t, c.DoubleRuns.Value, 5.0, "double runs per partition")
	assert.LessOrEqual(t, c.TwoHolders.Value, 1.0, "probability of two holders")
}

func TestSimulateRefusesWorkloadsThatAreTooLarge(t *testing.T) {
	tests := []struct {
		name     string
		settings string
		wantKey  string // the setting that the error blames
	}{
		{
			name: "too many jobs during a fault",
			settings: "clients=200,rate=450/s,work=1ms,round-trip=0.5ms,lease=1s," +
				"outage=1h,pause=1h,restart=1h,down-after=10min",
			wantKey: "rate",
		},
		{name: "too many extensions", settings: "work=1h,lease=1s,rate=1/day", wantKey: "work"},
		{name: "too many clients", settings: "clients=5000", wantKey: "clients"},
		{name: "too many skipped jobs", settings: "losers=skip,rate=1e5/s", wantKey: "rate"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := Simulate(t.Context(), mustParse(t, tt.settings))

			var fieldErr *FieldError
			require.ErrorAs(t, err, &fieldErr)
			assert.Equal(t, tt.wantKey, fieldErr.Key)
		})
	}
}
