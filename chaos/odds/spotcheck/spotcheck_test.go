//go:build long || full

package spotcheck

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos/odds"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestAgreesRefusesAFormulaThatIsFarOff(t *testing.T) {
	formula := odds.Risk{Basis: odds.Formula, Chance: 0.1}
	for _, c := range []struct {
		risk   odds.Risk
		events int // of 1000
		agrees bool
	}{
		{formula, 100, true},
		{formula, 400, false},
		{formula, 5, false},
		{odds.Risk{Basis: odds.Guarantee}, 0, true},
		{odds.Risk{Basis: odds.Guarantee}, 1, false},
	} {
		if got := (Result{Formula: c.risk, Real: odds.Observed(c.events, 1000)}).Agrees(); got != c.agrees {
			t.Errorf("%+v and %d events agree: %v", c.risk, c.events, got)
		}
	}
}

// With fewer events, chance alone could fail the check.
func TestCasesExpectEnoughEventsOrNone(t *testing.T) {
	for _, c := range Cases() {
		n, err := odds.ParseAddress(Address + "," + c.Jobs)
		testenv.NoError(t, err)
		risk := n.Risk(c.Row, c.Fault)
		if events := risk.Chance * float64(n.Names*c.Faults); risk.Basis != odds.Guarantee && events < 2*minEvents {
			t.Errorf("%s, %s, %v: %.1f events", c.Jobs, c.Row.Name, c.Fault, events)
		}
	}
}
