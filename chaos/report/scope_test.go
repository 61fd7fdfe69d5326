package report

import (
	"fmt"
	"html"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
)

// randomRun returns a random part of a run, with random verdicts.
func randomRun(seed uint64) (r Results) {
	random := rand.New(rand.NewPCG(seed, 0))
	some := func(all ...string) []string {
		share := 1.5 * random.Float64()
		keep := all[random.IntN(len(all))]
		return slices.DeleteFunc(all, func(name string) bool { return name != keep && random.Float64() > share })
	}
	locks, guards := some(noLock, "setnx", plainLock, oneMaster, fiveMasters, "redlock-slots", "mine"), some("no-guard", "writes", "reads+writes", "cas")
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
					c := Cell{World: world, Fault: fault, Resource: resource, Scheme: lock, Guard: chaos.Guard(guard), Runs: 1}
					if c.Verdict = chaos.Outcome(verdicts[random.IntN(len(verdicts))]); c.broke() && lock != oneMaster && lock != "redlock-slots" { // these break without damage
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

// hasCell reports whether the run has a cell that matches "FAULT SCHEME GUARD VERDICT". A word may be *, or !WORD for any other one.
func hasCell(r Results, pattern string) bool {
	words := strings.Fields(pattern)
	return slices.ContainsFunc(r.Cells, func(c Cell) bool {
		return slices.EqualFunc(words, []string{c.Fault, c.Scheme, string(c.Guard), string(c.Verdict)}, func(want, got string) bool {
			other, not := strings.CutPrefix(want, "!")
			return want == "*" || (other == got) != not
		})
	})
}

// pageBody returns the page without its styles and scripts.
func pageBody(t *testing.T, r Results, stories []Story) string {
	var b strings.Builder
	must(t, pageTemplate.Execute(&b, newPage(r, stories)))
	_, body, _ := strings.Cut(b.String(), "<body>")
	body, _, _ = strings.Cut(body, "</main>")
	return html.UnescapeString(body)
}

func TestMatrixClaimsOnlyWhatRan(t *testing.T) {
	for seed := range uint64(500) {
		r := randomRun(seed)
		grids := map[string]grid{Live: r.grid(Live), Sim: r.grid(Sim)}
		for _, c := range r.Cells {
			has := func(rest string) bool { return hasCell(r, c.Fault+" "+c.Scheme+" "+rest) }
			word := strings.TrimSuffix(grids[c.World].needs(c.Fault, c.Scheme), "!")
			supported := false
			switch word {
			case "nothing":
				supported = has("no-guard holds") && !has("* !holds")
			case "holds":
				supported = !has("no-guard *") && !has("* !holds")
			case "breaks alone":
				supported = has("no-guard breaks") && !has("!no-guard *")
			case "breaks":
				supported = has("!no-guard breaks") && !has("* !breaks")
			case "mixed":
				supported = has("* holds") && has("!no-guard breaks")
			case "?":
				supported = has("* inconclusive")
			default: // a guard: each weaker one broke, and each other one held
				weaker := slices.Index(chaos.Guards(), c.Guard) < slices.Index(chaos.Guards(), chaos.Guard(word))
				supported = has(word+" holds") && has("* breaks") && (weaker && c.broke() || !weaker && c.held())
			}
			if !supported {
				t.Fatalf("seed %d: %q for %+v", seed, word, grids[c.World].at(c.Fault, c.Scheme))
			}
		}
		if broke, check := grids[Live].worst("mine"); strings.HasPrefix(check, "nothing") && (broke.broke > 0 || !hasCell(r, "* mine no-guard holds")) {
			t.Fatalf("seed %d: broke in %v, must check %s", seed, broke, check)
		}
	}
}

func TestOutputsClaimOnlyWhatRan(t *testing.T) {
	support := map[string][]string{ // the cells that a phrase needs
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
		text := sentences(sentences(r.answer()...), fmt.Sprint(r.advice()), render(t, r.Terminal), render(t, r.Markdown), render(t, r.Tables), pageBody(t, r, nil))
		for phrase, cells := range support {
			said := strings.Contains(text, phrase)
			seen[phrase] = seen[phrase] || said
			if said && slices.ContainsFunc(cells, func(cell string) bool { return !hasCell(r, cell) }) {
				t.Fatalf("seed %d: %q without %q", seed, phrase, cells)
			}
		}
		for _, phrase := range []string{"0 of 0", "restarted empty broke"} { // nothing was measured
			if strings.Contains(text, phrase) {
				t.Fatalf("seed %d: %q", seed, phrase)
			}
		}
		conclusions := func() string { return fmt.Sprint(r.answer(), r.mailedTwice(), r.advice()) }
		all := conclusions()
		r.Cells = slices.DeleteFunc(r.Cells, func(c Cell) bool { return c.Verdict == chaos.Inconclusive })
		if conclusions() != all {
			t.Fatalf("seed %d: a conclusion rests on an inconclusive run:\n%s\n%s", seed, all, conclusions())
		}
	}
	for phrase := range support {
		if !seen[phrase] {
			t.Errorf("no run said %q", phrase)
		}
	}
}
