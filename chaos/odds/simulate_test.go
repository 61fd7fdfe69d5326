package odds

import (
	"errors"
	"strings"
	"testing"
)

func mustSimulate(t *testing.T, n Numbers, r Row, f Fault, size size) Check {
	t.Helper()
	c, err := n.simulate(t.Context(), r, f, size)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestSimulateExposesAFormulaThatIsTooLow(t *testing.T) {
	c := mustSimulate(t, Defaults(), MastersRow(1), Restart, size{200, 1e6})
	tooLow := Risk{Basis: Formula, DoubleRuns: c.Risk.DoubleRuns / 10}
	if !c.Agrees || tooLow.Allows(c.DoubleRuns.Estimate) || (Risk{Basis: Guarantee}).Allows(c.DoubleRuns.Estimate) {
		t.Errorf("formula %s %%, simulated %v", c.Risk.text(100), c.DoubleRuns)
	}
	c.Agrees = false
	if text := Defaults().Compare([]Check{c}).String(); !strings.Contains(text, "TOO LOW") {
		t.Error(text)
	}
}

func TestSimulateCountsEachDoubleRunDuringAPartition(t *testing.T) {
	c := mustSimulate(t, mustParse(t, "lease=1s,work=200ms,rate=3/s,outage=20s,down-after=1s"), SentinelRow(), Cut, size{5, 1e6})
	if !c.Agrees || c.DoubleRuns.Value < 5 || c.TwoHolders.Value > 1 {
		t.Errorf("formula %s %%, simulated %v", c.Risk.text(100), c.DoubleRuns)
	}
}

func TestSimulateRefusesWorkloadsThatAreTooLarge(t *testing.T) {
	for address, key := range map[string]string{
		"clients=200,rate=450/s,work=1ms,round-trip=0.5ms,lease=1s,outage=1h,pause=1h,restart=1h,down-after=10min": "rate",
		"work=1h,lease=1s,rate=1/day": "work",
		"clients=5000":                "clients",
		"losers=skip,rate=1e5/s":      "rate",
	} {
		_, err := Simulate(t.Context(), mustParse(t, address))
		if field, ok := errors.AsType[*FieldError](err); !ok || field.Key != key {
			t.Errorf("%s: %v", address, err)
		}
	}
}
