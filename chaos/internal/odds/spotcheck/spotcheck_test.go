//go:build long

package spotcheck

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/odds"
)

func TestAgreesRefusesAFormulaThatIsFarOff(t *testing.T) {
	const runs = 1000
	oneInTen := odds.Risk{Basis: odds.Formula, Chance: 0.1}
	never := odds.Risk{Basis: odds.Guarantee}

	tests := []struct {
		name   string
		risk   odds.Risk
		events int
		want   bool
	}{
		{name: "the formula is exact", risk: oneInTen, events: 100, want: true},
		{name: "the formula is far too low", risk: oneInTen, events: 400, want: false},
		{name: "the formula is far too high", risk: oneInTen, events: 5, want: false},
		{name: "the guarantee holds", risk: never, events: 0, want: true},
		{name: "the guarantee is broken once", risk: never, events: 1, want: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			result := Result{Formula: tt.risk, Real: odds.Observed(tt.events, runs)}

			assert.Equal(t, tt.want, result.Agrees())
		})
	}
}

// If a case expected only a few events, it could fail on real servers by chance alone.
func TestCasesExpectEnoughEventsOrNone(t *testing.T) {
	for _, c := range Cases() {
		n, err := odds.ParseAddress(Address + "," + c.Jobs)
		require.NoError(t, err)

		risk := n.Risk(c.Row, c.Fault)

		if risk.Chance > 0 {
			events := risk.Chance * float64(n.Names*c.Faults)
			assert.GreaterOrEqual(t, events, 10.0, "%s, %s, %v", c.Jobs, c.Row.Name, c.Fault)
		}
	}
}

// A busy machine slows down the restarts, which must not be reported as a wrong formula.
func TestCaseDetectsRestartsThatOutlastItsJobs(t *testing.T) {
	const ms = time.Millisecond
	n, err := odds.ParseAddress(Address + ",names=200,lease=4s,work=1s,rate=30/min")
	require.NoError(t, err)

	single := Case{Row: odds.MastersRow(1), Fault: odds.Restart, Faults: 3}
	rolling := Case{Row: odds.MastersRow(3), Fault: odds.RollingRestart, Faults: 3}
	jump := Case{Row: odds.MastersRow(1), Fault: odds.ClockJump, Faults: 3}

	tests := []struct {
		name    string
		c       Case
		restart time.Duration
		want    bool
	}{
		{name: "one restart is shorter than a job", c: single, restart: 400 * ms, want: false},
		{name: "one restart is longer than a job", c: single, restart: 1200 * ms, want: true},
		{name: "three restarts are shorter than a job", c: rolling, restart: 300 * ms, want: false},
		{name: "three restarts are longer than a job", c: rolling, restart: 400 * ms, want: true},
		{name: "a clock jump is always judged", c: jump, restart: 1200 * ms, want: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			n.Restart = tt.restart

			assert.Equal(t, tt.want, tt.c.restartsTooSlowly(n))
		})
	}
}
