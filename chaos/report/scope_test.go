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
)

// randomRun returns a random part of a run, with random verdicts.
func randomRun(seed uint64) (r Results) {
	random := rand.New(rand.NewPCG(seed, 0))
	// some returns a random subset that is never empty, and is complete at least a third of the time.
	some := func(all ...string) []string {
		share := 1.5 * random.Float64()
		keep := all[random.IntN(len(all))]
		return slices.DeleteFunc(all, func(name string) bool { return name != keep && random.Float64() > share })
	}

	locks := some(noLock, "setnx", plainLock, oneMaster, fiveMasters, "redlock-slots", "mine")
	guards := some("no-guard", "writes", "reads+writes", "cas")
	verdicts := some("holds", "holds", "breaks", "breaks", "inconclusive")
	faults := map[string][]string{
		Live: some("gc-pause", "gc-pause/redis", "oversell", "setnx-crash", "fourth-holder", "late-writer"),
		Sim:  some("no-fault", "client-pause", "lost-memory-and-clock"),
	}

	for _, world := range some(Live, Sim) {
		for _, fault := range faults[world] {
			_, resource, _ := strings.Cut(fault, "/")
			for _, lock := range locks {
				for _, guard := range guards {
					c := Cell{
						World: world, Fault: fault, Resource: resource,
						Scheme: lock, Guard: chaos.Guard(guard), Runs: 1,
					}
					c.Verdict = chaos.Outcome(verdicts[random.IntN(len(verdicts))])
					breaksWithoutCorruption := lock == oneMaster || lock == "redlock-slots"
					if c.broke() && !breaksWithoutCorruption {
						c.Corruptions, c.Repeated = 1, 1
					}
					if random.IntN(10) > 0 { // otherwise the run was interrupted before this cell
						r.Cells = append(r.Cells, c)
					}
				}
			}
		}
	}

	if slices.Contains(locks, "mine") && random.IntN(2) == 0 {
		r.Locks = []Lock{{Name: "mine", Like: []string{fiveMasters}, Servers: 5}}
	}
	r.Meta.Partial = some("limited", "")[0] // the stored results of a search do not say that they are partial
	return r
}

// hasCell reports whether r has a cell that matches a pattern of the form "FAULT SCHEME GUARD
// VERDICT". In a pattern, * matches anything, and !WORD matches anything but WORD.
func hasCell(r Results, pattern string) bool {
	matches := func(word, field string) bool {
		if excluded, negated := strings.CutPrefix(word, "!"); negated {
			return field != excluded
		}
		return word == "*" || word == field
	}
	words := strings.Fields(pattern)
	return slices.ContainsFunc(r.Cells, func(c Cell) bool {
		return slices.EqualFunc(words, []string{c.Fault, c.Scheme, string(c.Guard), string(c.Verdict)}, matches)
	})
}

// justifies reports whether r's cells justify the word that the matrix shows for c's fault and scheme.
func justifies(r Results, c Cell, word string) bool {
	has := func(guardAndVerdict string) bool { return hasCell(r, c.Fault+" "+c.Scheme+" "+guardAndVerdict) }
	switch word {
	case "nothing":
		return has("no-guard holds") && !has("* !holds")
	case "holds":
		return !has("no-guard *") && !has("* !holds")
	case "breaks alone":
		return has("no-guard breaks") && !has("!no-guard *")
	case "breaks":
		return has("!no-guard breaks") && !has("* !breaks")
	case "mixed":
		return has("* holds") && has("!no-guard breaks")
	case "?":
		return has("* inconclusive")
	}

	// The word names a guard. Every weaker guard must have broken, and every other one must have held.
	if !has(word+" holds") || !has("* breaks") {
		return false
	}
	if slices.Index(chaos.Guards(), c.Guard) < slices.Index(chaos.Guards(), chaos.Guard(word)) {
		return c.broke()
	}
	return c.held()
}

func TestMatrixClaimsOnlyWhatRan(t *testing.T) {
	for seed := range uint64(500) {
		r := randomRun(seed)
		grids := map[string]grid{Live: r.grid(Live), Sim: r.grid(Sim)}

		for _, c := range r.Cells {
			g := grids[c.World]
			word := strings.TrimSuffix(g.needs(c.Fault, c.Scheme), unexpectedMark)
			require.True(t, justifies(r, c, word), "seed %d: %q for %+v", seed, word, g.at(c.Fault, c.Scheme))
		}

		count, needed := grids[Live].worst("mine")
		if strings.HasPrefix(needed, "nothing") {
			require.Zero(t, count.broke, "seed %d: a lock that broke needs a guard", seed)
			require.True(t, hasCell(r, "* mine no-guard holds"), "seed %d: the lock never held without a guard", seed)
		}
	}
}

func TestOutputsClaimOnlyWhatRan(t *testing.T) {
	support := map[string][]string{ // the cells that a phrase needs, as patterns for hasCell
		"the lock was enough":                      {"* * no-guard holds"},
		"passed without a guard":                   {"* * no-guard holds"},
		"broke with every guard":                   {"* * !no-guard breaks"},
		"passed with fenced writes":                {"* * no-guard breaks", "* * writes holds"},
		"the lock alone broke":                     {"* * no-guard breaks"},
		"broke with each check":                    {"* * !no-guard breaks"},
		"no tested check helped":                   {"* mine !no-guard breaks"},
		"Every tested lock broke":                  {"* mine no-guard breaks"},
		"tokens did not protect":                   {"* * reads+writes breaks"},
		"broke even with the token":                {"* redlock-slots reads+writes breaks"},
		"With redlock-slots,":                      {"fourth-holder redlock-slots * !inconclusive"},
		"With guard writes, the resource accepted": {"late-writer * writes breaks"},
		"gc-pause/redis":                           {"gc-pause/redis * * *"},
	}

	seen := map[string]bool{}
	for seed := range uint64(150) {
		r := randomRun(seed)
		text := sentences(sentences(r.answer()...), fmt.Sprint(r.advice()),
			render(t, r.Terminal), render(t, r.Markdown), render(t, r.Tables), pageBody(t, r, nil))

		for phrase, patterns := range support {
			if !strings.Contains(text, phrase) {
				continue
			}
			seen[phrase] = true
			for _, pattern := range patterns {
				require.True(t, hasCell(r, pattern), "seed %d: %q appears without a cell %q", seed, phrase, pattern)
			}
		}
		require.NotContains(t, text, "0 of 0", "seed %d: nothing was measured", seed)
		require.NotContains(t, text, "restarted empty broke", "seed %d: nothing was measured", seed)
	}

	for phrase := range support {
		assert.Contains(t, seen, phrase, "no seed tests this phrase")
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
