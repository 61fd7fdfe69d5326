package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
)

// comparisonOf returns a comparison that has only the given runs.
func comparisonOf(cells ...Cell) Results {
	r := comparisonRun()
	r.Cells = cells
	return r
}

// twoHolders returns a run that broke without a lost update.
func twoHolders(scenario, lock string, guard chaos.Guard) Cell {
	return Cell{World: Live, Fault: scenario, Scheme: lock, Guard: guard, Runs: 1, Verdict: chaos.Breaks, Overlaps: 1}
}

func TestSafetyColumnsNameExistingScenarios(t *testing.T) {
	for _, column := range safetyColumns {
		_, err := scenarios.ByName(column.scenario)
		assert.NoError(t, err)
	}
}

func TestComparisonDerivesEachCellFromItsRun(t *testing.T) {
	const lostNone = "BROKE, but lost no update"
	tests := map[string]struct {
		run                   Cell
		wantAlone, wantFenced string
	}{
		"held":        {Cell{Scheme: fiveMasters, Verdict: chaos.Holds}, "safe", "safe"},
		"two holders": {Cell{Scheme: oneMaster, Verdict: chaos.Breaks, Overlaps: 1}, "BROKE", lostNone},
		"lost update": {Cell{Scheme: oneMaster, Verdict: chaos.Breaks, Overlaps: 1, Corruptions: 1}, "BROKE", "LOST"},
		"our five":    {Cell{Scheme: fiveMasters, Verdict: chaos.Breaks, Overlaps: 1, Corruptions: 1}, `BROKE\*`, `LOST\*`},
		"their five":  {Cell{Scheme: "redsync", Verdict: chaos.Breaks, Overlaps: 1, Corruptions: 1}, `BROKE\*`, `LOST\*`},
		"their one":   {Cell{Scheme: "redislock", Verdict: chaos.Breaks, Overlaps: 1, Corruptions: 1}, "BROKE", "LOST"},
		"unavailable": {Cell{Scheme: oneMaster, Verdict: chaos.Breaks, Others: "stuck"}, "BROKE in another way: stuck", lostNone},
		"busy":        {Cell{Scheme: oneMaster, Verdict: chaos.Inconclusive, Busy: true}, noResult, noResult},
		"unexpected": {
			Cell{Scheme: oneMaster, Verdict: chaos.Holds, Expected: chaos.Breaks}, "safe" + notAsExpected, "safe" + notAsExpected,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			alone := tt.run
			alone.World, alone.Fault, alone.Guard = Live, "crash-no-persistence", chaos.NoGuard
			fenced := alone
			fenced.Guard = chaos.GuardReadsWrites

			page := render(t, comparisonOf(alone, fenced).Markdown)

			assert.Contains(t, page, "| "+alone.Scheme+" | – | – | – | – | – | "+tt.wantAlone+" |\n")
			assert.Contains(t, page, "| lock | a server restarts empty |\n| --- | --- |\n| "+alone.Scheme+" | "+tt.wantFenced+" |\n")
			assertContainsIff(t, strings.HasSuffix(tt.wantAlone, "*"), page, "bare majority", name)
			assert.NotContains(t, page, "Outside the tables")
		})
	}
}

func TestComparisonCallsFencingNotNeededOnlyIfTheLockAloneWasSafe(t *testing.T) {
	for verdict, want := range map[chaos.Outcome]string{chaos.Holds: notNeeded, chaos.Breaks: dash, chaos.Inconclusive: dash} {
		r := comparisonOf(
			Cell{World: Live, Fault: "gc-pause", Scheme: "etcd", Guard: chaos.GuardReadsWrites, Verdict: chaos.Holds},
			Cell{World: Live, Fault: "server-clock-jump", Scheme: "etcd", Guard: chaos.NoGuard, Verdict: verdict},
			twoHolders("server-clock-jump", fiveMasters, chaos.GuardReadsWrites),
		)

		assert.Contains(t, render(t, r.Markdown), "| etcd | safe | "+want+" |\n")
	}
}

func TestComparisonNamesAnotherLocksBreakOnlyIfItsGuardShouldSuffice(t *testing.T) {
	const powerLoss = "power-loss-everysec"
	tests := map[string]struct {
		scenario, like string
		guard          chaos.Guard
		lostUpdates    int
		wantNamed      bool
	}{
		"fenced writes never suffice here": {oldHolderFirst, fiveMasters, chaos.GuardWrites, 1, false},
		"fencing fails":                    {oldHolderFirst, fiveMasters, chaos.GuardReadsWrites, 1, true},
		"optimistic locking fails":         {oldHolderFirst, plainLock, chaos.GuardCAS, 1, true},
		"tokens from INCR may repeat":      {powerLoss, plainLock, chaos.GuardReadsWrites, 1, false},
		"only a token repeats":             {powerLoss, fiveMasters, chaos.GuardReadsWrites, 0, true},
		"an orphaned key is allowed":       {"ghost-lock", fiveMasters, chaos.GuardCAS, 0, false},
		"a lost update is not":             {"ghost-lock", fiveMasters, chaos.GuardCAS, 1, true},
	}
	for name, tt := range tests {
		c := twoHolders(tt.scenario, "mine", tt.guard)
		c.Corruptions = tt.lostUpdates
		r := comparisonOf(c)
		r.Locks = []Lock{{Name: "mine", Like: []string{tt.like}}}

		assertContainsIff(t, tt.wantNamed, render(t, r.Markdown), "- mine in "+tt.scenario, name)
	}
}

// A guard allows two holders, so they do not explain why such a run broke.
func TestComparisonSaysThatATokenRepeated(t *testing.T) {
	c := twoHolders("power-loss-everysec", "redsync", chaos.GuardReadsWrites)
	c.Others = "1 duplicate token"

	assert.Contains(t, render(t, comparisonOf(c).Markdown), "two clients held the lock at once (1 duplicate token)")
}

func TestComparisonShowsTheRunsOnAChosenResource(t *testing.T) {
	c := twoHolders("gc-pause/postgres", "etcd", chaos.NoGuard)
	c.Resource = "postgres"

	assert.Contains(t, render(t, comparisonOf(c).Markdown), "| etcd | BROKE | – |")
}

func TestComparisonCreditsOptimisticLockingOnlyIfAllItsRunsHeld(t *testing.T) {
	const credit = "needs no token, and lost no update"
	assert.NotContains(t, render(t, comparisonOf(twoHolders("gc-pause", "etcd", chaos.NoGuard)).Markdown), credit)

	for _, verdict := range []chaos.Outcome{chaos.Holds, chaos.Breaks, chaos.Inconclusive} {
		r := comparisonRun()
		r.Cells = append(r.Cells, Cell{World: Live, Fault: wrongClockThenLoss, Scheme: oneMaster, Guard: chaos.GuardCAS, Verdict: verdict})

		assertContainsIff(t, verdict == chaos.Holds, render(t, r.Markdown), credit, string(verdict))
	}
}
