package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
)

func TestCellNamesItsMostSeriousFinding(t *testing.T) {
	const stock = string(chaos.Stock)
	tests := []struct {
		cell             Cell
		symptom, summary string
	}{
		{
			cell:    Cell{Verdict: chaos.Inconclusive, Expected: chaos.Holds, Why: "a stall", Overlaps: 1},
			symptom: "the run did not reach the state under test", summary: "inconclusive",
		},
		{
			cell:    Cell{Verdict: chaos.Inconclusive, Expected: chaos.Inconclusive, Why: "an error", Runs: 5},
			symptom: "the run did not reach the state under test", summary: "inconclusive",
		},
		{
			cell:    Cell{Verdict: chaos.Holds, Workload: stock, Overlaps: 1},
			symptom: "nothing broke", summary: "holds (no item sold twice)",
		},
		{
			cell:    Cell{Verdict: chaos.Breaks, Mistake: &chaos.Mistake{What: "a bug"}, Overlaps: 1},
			symptom: "a bug", summary: "breaks (1 overlap)",
		},
		{
			cell:    Cell{Verdict: chaos.Breaks, Workload: stock, Repeated: 2},
			symptom: "items were sold twice", summary: "breaks (items sold twice)",
		},
		{
			cell:    Cell{Verdict: chaos.Breaks, Workload: stock, Overlaps: 1},
			symptom: "two clients held the lock at once", summary: "breaks (1 overlap)",
		},
		{
			cell:    Cell{Verdict: chaos.Breaks, Overlaps: 1, Corruptions: 1, Repeated: 1},
			symptom: "two clients held the lock at once, and an update was lost", summary: "breaks (1 overlap, 1 corrupted)",
		},
		{
			cell:    Cell{Verdict: chaos.Breaks, Scheme: "redlock-slots", Overlaps: 1},
			symptom: "conflicting clients held the lock at once", summary: "breaks (1 overlap)",
		},
		{
			cell:    Cell{Verdict: chaos.Breaks, Scheme: "redlock-slots", Corruptions: 1},
			symptom: "an update was lost", summary: "breaks (1 corrupted)",
		},
		{
			cell:    Cell{Verdict: chaos.Breaks},
			symptom: "it broke", summary: "breaks",
		},
	}
	for _, tt := range tests {
		assert.Equal(t, tt.symptom, tt.cell.Symptom(), "%+v", tt.cell)
		assert.Equal(t, tt.summary, tt.cell.summary(), "%+v", tt.cell)
	}
}

func TestLimitsNameMiniredisAndInconclusiveRuns(t *testing.T) {
	r := overviewRun()
	r.Meta.Nodes = embeddedKind
	r.Cells[0].Verdict = chaos.Inconclusive

	assertContainsAll(t, strings.Join(r.limits(), " "), "No real redis-server", "Inconclusive: 1 combination")
}

func TestMatrixComparesOnlyThePublishedLockWithThisProjectsClient(t *testing.T) {
	tests := []struct {
		scheme  string
		verdict chaos.Outcome // without a guard, where this project's client breaks
		want    string
	}{
		{publishedLock, chaos.Breaks, "in no row. The tokens of `redlock` add another way to protect the data: in 1 row"},
		{publishedLock, chaos.Breaks, "that count includes `failover`. Redis's page on Redlock rules out"},
		{publishedLock, chaos.Holds, "differs from `redlock` in `failover`.\n"},
		{flawedLock, chaos.Breaks, "| fault | redlock-naive | redlock |"},
	}
	for _, tt := range tests {
		r := Results{Cells: []Cell{
			{World: Sim, Fault: "failover", Scheme: tt.scheme, Guard: chaos.NoGuard, Verdict: tt.verdict},
			{World: Sim, Fault: "failover", Scheme: fiveMasters, Guard: chaos.NoGuard, Verdict: chaos.Breaks},
			{World: Sim, Fault: "failover", Scheme: fiveMasters, Guard: chaos.GuardReadsWrites, Verdict: chaos.Holds},
		}}

		page := render(t, r.Matrix)

		assert.Contains(t, page, tt.want)
		assert.Equal(t, tt.scheme == publishedLock, strings.Contains(page, publishedLock), page)
	}
}

func TestReportsSayThatALockHasNoTokenForItsGuard(t *testing.T) {
	for scheme, want := range map[string]bool{publishedLock: true, "setnx": true, plainLock: false, fiveMasters: false} {
		r := Results{Cells: []Cell{{World: Sim, Fault: "late-write", Scheme: scheme, Guard: chaos.GuardWrites}}}

		assertContainsIff(t, want, english.Sentences(render(t, r.Terminal)), "has no token")
		assertContainsIff(t, want, pageBody(t, r, nil), "writes; the lock has no token")
	}
}

func TestGridTellsAScenarioFromItsRepetitionOnAnotherResource(t *testing.T) {
	r := Results{Cells: []Cell{{World: Live, Fault: "gc-pause"}, {World: Live, Fault: "gc-pause/file", Resource: "file"}}}

	g := r.grid(Live)

	assert.Equal(t, []string{"gc-pause", "gc-pause/file"}, g.faults)
	assert.Equal(t, []string{"gc-pause"}, g.inMemory)
}

func TestGridExplainsEveryMissingResult(t *testing.T) {
	missing := func(fault, scheme, why string, expected chaos.Outcome) Cell {
		return Cell{World: Live, Fault: fault, Scheme: scheme, Why: why, Verdict: chaos.Inconclusive, Expected: expected}
	}
	r := Results{Cells: []Cell{
		missing("crash", "a", "no disk", chaos.Inconclusive),
		missing("crash", "b", "no restart", chaos.Inconclusive),
		missing("pause", "a", "a stall", chaos.Holds),
		missing("pause", "b", "no disk", chaos.Inconclusive),
	}}

	assert.Equal(t, []string{
		"Not possible for a in crash; for b in pause: no disk",
		"Not possible for b in crash: no restart",
		"Inconclusive for a in pause: a stall",
	}, r.grid(Live).missing())
}
