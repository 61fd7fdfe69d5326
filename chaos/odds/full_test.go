//go:build full

package odds

import "testing"

func TestFullRiskAgreesWithTheRealClientOnRandomNumbers(t *testing.T) {
	checkEachFormula(t, 12*len(shapes), size{runs: 300, events: 25_000})
}

func TestFullRiskSaysNeverOnlyWhereNoRunBreaks(t *testing.T) { checkGuarantees(t, usualSize) }

func TestFullSimulateAgreesWithEachPreset(t *testing.T) {
	for _, preset := range Presets() {
		n := mustParse(t, "preset="+preset.Word)
		checks, err := Simulate(t.Context(), n)
		if err != nil {
			t.Fatalf("%s: %v", preset.Word, err)
		}
		for _, c := range checks {
			if !c.Agrees {
				t.Errorf("%s: %s, %v: formula %s %%, simulated %v", preset.Word, c.Row.Name, c.Fault, c.Risk.text(100), c.DoubleRuns)
			}
		}
	}
}

func TestFullStrataMatchRunsAtRandomMoments(t *testing.T) {
	for _, c := range []struct {
		numbers string
		row     Row
		fault   Fault
		runs    int
	}{
		{"lease=1s,work=300ms,rate=2.5/s,restart=10ms", MastersRow(1), Restart, 600},                 // a long queue
		{"lease=1s,work=100ms,rate=2/s,round-trip=40ms", MastersRow(1), ClockJump, 4000},             // a slow network
		{"lease=2s,work=20s,rate=1/min", MastersRow(1), Restart, 1500},                               // shortened jobs
		{"lease=2s,work=1s,rate=30/min,losers=skip", MastersRow(1), Restart, 2000},                   // no queue
		{"lease=4s,work=1s,rate=10/min,outage=6s,down-after=2s,clients=3", SentinelRow(), Cut, 1000}, // at least two jobs
	} {
		checkStrata(t, mustParse(t, c.numbers), c.row, c.fault, c.runs)
	}
}
