package report

import (
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestAdviceCitesOnlyWhatRan(t *testing.T) {
	if advice := (Results{}).advice(); len(advice) > 0 {
		t.Errorf("without a run: %v", advice)
	}
	advice := Results{Table: fixtureTable()}.adviceBeyondTable()
	if len(advice) != 1 {
		t.Fatalf("without etcd: %v", advice)
	}
	contains(t, advice[0].Why, "etcd did not run")
}

func TestAdviceSetsNoSimulatedTimeAgainstTheComparison(t *testing.T) {
	others := comparison()
	others.Measures = []Measures{{Scheme: "etcd", FailoverMS: 2084, Down: grantedOf(5, 5, 5)}}
	advice := Results{Table: fixtureTable(), Comparison: &others}.adviceBeyondTable()
	if text := advice[0].Take + advice[0].Why; strings.Count(text, " ms") != 1 {
		t.Errorf("want only etcd's time: %s", text)
	}
	contains(t, advice[0].Why, "2084 ms", "a separate run", "5 of 5 attempts")
	contains(t, advice[1].Why, "a separate run", others.database())
}

func TestAdviceWithoutATableRestsOnTheScenarios(t *testing.T) {
	advice := Results{Cells: []Cell{
		{World: Live, Fault: "oversell", Scheme: five, Guard: chaos.NoGuard, Verdict: chaos.Breaks, Repeated: 52},
		{World: Live, Fault: "oversell", Scheme: five, Guard: chaos.GuardReadsWrites, Verdict: chaos.Holds},
	}}.advice()
	if len(advice) != 1 {
		t.Fatal(advice)
	}
	contains(t, advice[0].Why, "With Redlock alone, items were sold twice. With the token checked, no item was sold twice.")
}
