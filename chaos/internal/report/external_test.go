package report

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
)

// These tests cover the report on other libraries' locks. Most use comparisonRun, whose made-up results
// are listed in package runs.

// In minority-down, redsync breaks although a correct Redlock holds, so that break counts as a bug. The
// other scenarios are grouped by which locks they broke.
func TestFindingsSeparateBugsFromSharedBreaks(t *testing.T) {
	f := comparisonRun().findings()

	got := map[string][]string{}
	for _, group := range f.Groups {
		for _, item := range group.Items {
			got[group.Text] = append(got[group.Text], item.Fault)
		}
	}
	want := map[string][]string{
		"Bugs (a correct lock of the same kind passes these scenarios)": {"minority-down"},
		"Every tested lock broke":          {"gc-pause", "delayed-write", oldHolderFirst},
		"Every tested lock on Redis broke": {"eviction"},
		"Some locks broke":                 {"clock-jump", "oversell", "server-clock-jump"},
	}
	assert.Equal(t, want, got)
}

func TestFindingsExcuseOnlyTheAdvisoryLockForBreakingInARestart(t *testing.T) {
	for _, l := range comparisonRun().Locks {
		r := comparisonOf(twoHolders(restartWithData, l.Name, chaos.NoGuard))
		byDesign := l.Name == advisoryLock

		findings := english.Sentences(r.formatFindings()...)
		page := render(t, r.Markdown)

		assertContainsIff(t, !byDesign, findings, "Bugs", l.Name)
		assertContainsIff(t, byDesign, findings, "property of its design", l.Name)
		assertContainsIff(t, !byDesign, page, notAsExpected, l.Name)
		assertContainsIff(t, byDesign, page, "property of its design", l.Name)
	}
}

func TestFindingsSummarizeEachLock(t *testing.T) {
	table := comparisonRun().findings().Locks

	assert.Equal(t, []string{"lock", "servers", "scenarios", "passed", "broke", "no result", "what was enough"}, table[0])
	// redsync survives only majority-down. It has no tokens, so it needs optimistic locking (cas).
	assert.Equal(t, []string{"redsync", "5 Redis", "9", "1", "8", "0", "cas"}, table[1])
	// A single server cannot run minority-down, and a lock without a lease cannot run the three pauses.
	assert.Equal(t, []string{"postgres-advisory", "1 PostgreSQL", "7", "3", "0", "4"}, table[len(table)-1][:6])
}

func TestPageExplainsEachScenarioOnce(t *testing.T) {
	pause, err := scenarios.ByName("gc-pause")
	require.NoError(t, err)
	explanation := pause.About[1:] // the page may capitalize the first letter

	aboveTheRuns, _, _ := strings.Cut(savedHTML(t, comparisonRun()), `class="world"`)

	assert.Equal(t, 1, strings.Count(aboveTheRuns, explanation), "occurrences of %q", explanation)
}

func TestOutputsExplainOnceWhyALockSkippedScenarios(t *testing.T) {
	const reason = "Not possible for postgres-advisory in gc-pause and delayed-write: the lock has no lease"
	r := comparisonRun()
	r.Cells = slices.DeleteFunc(r.Cells, func(c Cell) bool { return c.Fault == oldHolderFirst }) // not in the Markdown

	tests := []struct {
		name   string
		output string
	}{
		{name: "terminal", output: english.Sentences(render(t, r.Terminal))}, // undoes the line wrapping
		{name: "page", output: savedHTML(t, r)},
		{name: "Markdown", output: render(t, r.Markdown)},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, 1, strings.Count(tt.output, reason), "occurrences of %q", reason)
			assert.Contains(t, tt.output, "The locks on Redis ran more scenarios")
		})
	}
}

func TestComparisonPointsToTheReportOnlyIfItOmitsAScenario(t *testing.T) {
	r := comparisonRun()

	// The Markdown table omits some scenarios, so it points to the page, which has them all.
	assert.Contains(t, render(t, r.Markdown), "report.html")
	assertContainsAll(t, pageBody(t, r, nil), r.grid(Live).faults...)

	// Keep only the scenarios that the Markdown table shows.
	common, _ := r.comparable()
	r.Cells = slices.DeleteFunc(r.Cells, func(c Cell) bool { return !slices.Contains(common.faults, c.Fault) })

	assert.NotContains(t, render(t, r.Markdown), "report.html")
}

// A scenario that a lock cannot run is stored as an inconclusive cell with a reason. The report must
// count it neither as tested nor as inconclusive.
func TestCountsOmitImpossibleRuns(t *testing.T) {
	impossible := newCell(chaos.Inconclusive, chaos.Inconclusive)
	impossible.Why = "there is no leader"
	r := Results{Cells: []Cell{newCell(chaos.Breaks, chaos.Breaks), impossible}}

	assert.Contains(t, r.headline(), "tested 1 combination")
	assert.NotContains(t, r.headline(), "inconclusive")
	for _, line := range r.limits() {
		assert.NotContains(t, line, "inconclusive")
	}
}

func TestWorstListsScenariosInWhichNoGuardHelps(t *testing.T) {
	run := func(fault string, guard chaos.Guard, verdict chaos.Outcome) Cell {
		return Cell{World: Live, Scheme: "mine", Fault: fault, Guard: guard, Verdict: verdict, Expected: verdict}
	}
	r := Results{Cells: []Cell{
		run("gc-pause", chaos.NoGuard, chaos.Breaks),
		run("gc-pause", chaos.GuardCAS, chaos.Holds),
		run("ghost-lock", chaos.NoGuard, chaos.Breaks),
		run("ghost-lock", chaos.GuardCAS, chaos.Breaks),
		run("cas-token", chaos.NoGuard, chaos.Breaks), // never ran with a guard
	}}

	broke, check := r.grid(Live).worst("mine")

	assert.Equal(t, "3 of 3", broke.String())
	assert.Equal(t, "cas; no tested guard prevented it in ghost-lock; no result with a guard in cas-token", check)
}

// If a user's lock fails a scenario that a correct lock passes, the report must suggest a fix.
func TestFixesCoverEveryLockProgramBug(t *testing.T) {
	// These scenarios need the harness's own client, so they reveal nothing about a user's lock.
	needOwnClient := []string{"client-clock-jump", "slow-clock-within-drift", "same-lock-two-grants"}
	// This lock must pass every scenario that is required of a lock on one master or on five.
	lock := Lock{Like: []string{plainLock, fiveMasters}}

	for _, s := range scenarios.All() {
		canRevealBug := lock.MustHold(s) && !slices.Contains(needOwnClient, s.Name)
		_, hasFix := fixes[s.Name]
		assert.Equal(t, canRevealBug, hasFix, "whether fixes.go has advice for %s", s.Name)
	}
}
