package report

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
)

// A run can be limited or interrupted. These tests generate such runs, and check that the reports
// claim nothing that the remaining cells do not support.

func TestMatrixClaimsOnlyWhatRan(t *testing.T) {
	for seed := range uint64(500) {
		r := randomRun(seed)
		grids := map[string]grid{Live: r.grid(Live), Sim: r.grid(Sim)}

		for _, c := range r.Cells {
			g := grids[c.World]
			word := strings.TrimSuffix(g.needs(c.Fault, c.Scheme), unexpectedMark)
			require.True(t, justifies(r, c, word), "seed %d: %q for %+v", seed, word, g.at(c.Fault, c.Scheme))
		}
	}
}

// justifies reports whether r's cells justify the word that the matrix shows for c's fault and scheme.
// The word answers the question "Which guard does this lock need?", so "holds alone" is the best result.
func justifies(r Results, c Cell, word string) bool {
	has := func(p cellPattern) bool {
		p.fault, p.scheme = c.Fault, c.Scheme
		return hasCell(r, p)
	}
	all := func(verdict chaos.Outcome) bool { return !has(cellPattern{notVerdict: verdict}) }
	broke := has(cellPattern{verdict: chaos.Breaks})
	if broke { // the word must then follow from the other cells with a verdict
		if !c.decided() {
			return word != "?"
		}
		r.Cells = slices.DeleteFunc(slices.Clone(r.Cells), func(c Cell) bool { return !c.decided() })
	}

	switch word {
	case "":
		return false // c ran, so the matrix must show a result
	case "holds alone":
		return has(cellPattern{guard: chaos.NoGuard, verdict: chaos.Holds}) && all(chaos.Holds)
	case "holds":
		return !has(cellPattern{guard: chaos.NoGuard}) && all(chaos.Holds)
	case "breaks alone":
		return has(cellPattern{guard: chaos.NoGuard, verdict: chaos.Breaks}) && !has(cellPattern{guarded: true})
	case "breaks":
		return has(cellPattern{guarded: true, verdict: chaos.Breaks}) && all(chaos.Breaks)
	case "mixed":
		return has(cellPattern{verdict: chaos.Holds}) && has(cellPattern{guarded: true, verdict: chaos.Breaks})
	case "?":
		return has(cellPattern{verdict: chaos.Inconclusive}) && !broke
	}

	// The word names a guard. Every weaker guard must have broken, and every other one must have held.
	needed := chaos.Guard(word)
	if !has(cellPattern{guard: needed, verdict: chaos.Holds}) || !has(cellPattern{verdict: chaos.Breaks}) {
		return false
	}
	if slices.Index(chaos.Guards(), c.Guard) < slices.Index(chaos.Guards(), needed) {
		return c.broke()
	}
	return c.held()
}

func TestWorstSaysThatALockNeedsNothingOnlyIfItHeldWithoutAGuard(t *testing.T) {
	heldAlone := cellPattern{scheme: "mine", guard: chaos.NoGuard, verdict: chaos.Holds}
	for seed := range uint64(500) {
		r := randomRun(seed)

		unguarded, needed := r.grid(Live).worst("mine")

		if strings.HasPrefix(needed, "the lock alone, ") {
			require.Zero(t, unguarded.broke, "seed %d: a lock that broke needs a guard", seed)
			require.True(t, hasCell(r, heldAlone), "seed %d: the lock never held without a guard", seed)
		}
	}
}

func TestConclusionsIgnoreInconclusiveRuns(t *testing.T) {
	conclusions := func(r Results) string { return fmt.Sprint(r.answer(), r.mailedTwice(), r.advice()) }
	for seed := range uint64(150) {
		r := randomRun(seed)
		want := conclusions(r)

		r.Cells = slices.DeleteFunc(r.Cells, func(c Cell) bool { return c.Verdict == chaos.Inconclusive })

		require.Equal(t, want, conclusions(r), "seed %d", seed)
	}
}

// textOfEveryOutput joins r's answer, its advice, and its report in each format.
func textOfEveryOutput(t *testing.T, r Results) string {
	t.Helper()
	return english.Sentences(
		english.Sentences(r.answer()...),
		fmt.Sprint(r.advice()),
		render(t, r.Terminal),
		render(t, r.Markdown),
		render(t, r.Tables),
		pageBody(t, r, nil),
	)
}

// A cellPattern matches cells. Fields that are not set match anything.
type cellPattern struct {
	fault, scheme string
	guard         chaos.Guard
	guarded       bool // has any guard
	verdict       chaos.Outcome
	notVerdict    chaos.Outcome
}

// hasCell reports whether r has a cell that matches p.
func hasCell(r Results, p cellPattern) bool {
	return slices.ContainsFunc(r.Cells, func(c Cell) bool {
		return (p.fault == "" || c.Fault == p.fault) &&
			(p.scheme == "" || c.Scheme == p.scheme) &&
			(p.guard == "" || c.Guard == p.guard) &&
			(!p.guarded || c.Guard != chaos.NoGuard) &&
			(p.verdict == "" || c.Verdict == p.verdict) &&
			(p.notVerdict == "" || c.Verdict != p.notVerdict)
	})
}

// randomRun returns a random part of a run, with random verdicts. The lock "mine" stands for a
// user's own lock.
func randomRun(seed uint64) (r Results) {
	random := rand.New(rand.NewPCG(seed, 0))
	subset := func(all ...string) []string { return randomNonEmptySubset(random, all) }

	locks := subset(noLock, "setnx", plainLock, oneMaster, fiveMasters, "redlock-slots", "mine")
	guards := subset("no-guard", "writes", "reads+writes", "cas")
	// The conclusive verdicts are listed twice, which makes each twice as likely as "inconclusive".
	verdicts := subset("holds", "holds", "breaks", "breaks", "inconclusive")
	faults := map[string][]string{
		Live: subset("gc-pause", "gc-pause/redis", "oversell", "setnx-crash", "fourth-holder", "late-writer"),
		Sim:  subset("no-fault", "client-pause", "lost-memory-and-clock"),
	}

	for _, world := range subset(Live, Sim) {
		for _, fault := range faults[world] {
			for _, lock := range locks {
				for _, guard := range guards {
					verdict := chaos.Outcome(verdicts[random.IntN(len(verdicts))])
					c := singleRunCell(world, fault, lock, chaos.Guard(guard), verdict)
					if interrupted := random.IntN(10) == 0; !interrupted {
						r.Cells = append(r.Cells, c)
					}
				}
			}
		}
	}

	if slices.Contains(locks, "mine") && random.IntN(2) == 0 {
		r.Locks = []Lock{{Name: "mine", Like: []string{fiveMasters}, Servers: 5}}
	}
	r.Meta.Partial = subset("limited", "")[0] // stored results may not say that they are partial
	return r
}

// randomNonEmptySubset returns some of the names, and all of them at least a third of the time.
func randomNonEmptySubset(random *rand.Rand, names []string) []string {
	chanceToStay := 1.5 * random.Float64()
	alwaysStays := names[random.IntN(len(names))]
	return slices.DeleteFunc(names, func(name string) bool {
		return name != alwaysStays && random.Float64() > chanceToStay
	})
}

// singleRunCell returns the cell of one run. The fault may name a resource after a slash.
func singleRunCell(world, fault, lock string, guard chaos.Guard, verdict chaos.Outcome) Cell {
	_, resource, _ := strings.Cut(fault, "/")
	c := Cell{World: world, Fault: fault, Resource: resource, Scheme: lock, Guard: guard, Runs: 1, Verdict: verdict}
	breaksWithoutCorruption := lock == oneMaster || lock == "redlock-slots"
	if c.broke() && !breaksWithoutCorruption {
		c.Corruptions, c.Repeated = 1, 1
	}
	return c
}

// The summary table's runs skip the guard "writes", so a run that is interrupted after the table does
// not know whether that guard would have been enough.
func TestInterruptedRunCallsNoGuardTheWeakest(t *testing.T) {
	builtIn, _ := completeRun()
	for name, r := range map[string]Results{"built-in locks": builtIn, "comparison": comparisonRun()} {
		t.Run(name, func(t *testing.T) {
			r.Meta.Partial = "the run was interrupted"
			r.Cells = slices.DeleteFunc(r.Cells, func(c Cell) bool { return c.Guard == chaos.GuardWrites })

			text := textOfEveryOutput(t, r)

			assert.NotContains(t, text, "weakest")
		})
	}
}
