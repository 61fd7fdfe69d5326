//go:build long || full

package spotcheck

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/odds"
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

		if risk.Basis != odds.Guarantee {
			events := risk.Chance * float64(n.Names*c.Faults)
			assert.GreaterOrEqual(t, events, float64(2*minEvents), "%s, %s, %v", c.Jobs, c.Row.Name, c.Fault)
		}
	}
}
