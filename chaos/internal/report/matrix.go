package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// A grid arranges the cells of one world in a matrix, with a row for each fault or scenario and a
// column for each scheme and guard. Faults and schemes keep their order from the results; guards
// are sorted from weakest to strongest.
type grid struct {
	world    string
	faults   []string
	inMemory []string // like faults, but without scenarios repeated on another resource
	schemes  []string
	guards   []chaos.Guard
	cells    map[gridKey]Cell
}

type gridKey struct {
	fault, scheme string
	guard         chaos.Guard
}

// grid returns the grid for the given world.
func (r Results) grid(world string) grid {
	g := grid{world: world, cells: map[gridKey]Cell{}}
	for _, c := range r.In(world).Cells {
		g.faults = appendUnique(g.faults, c.Fault)
		if c.Resource == "" {
			g.inMemory = appendUnique(g.inMemory, c.Fault)
		}
		g.schemes = appendUnique(g.schemes, c.Scheme)
		g.guards = appendUnique(g.guards, c.Guard)
		g.cells[gridKey{c.Fault, c.Scheme, c.Guard}] = c
	}
	order := chaos.AllGuards()
	slices.SortStableFunc(g.guards, func(a, b chaos.Guard) int {
		return slices.Index(order, a) - slices.Index(order, b)
	})
	return g
}

func appendUnique[T comparable](all []T, item T) []T {
	if slices.Contains(all, item) {
		return all
	}
	return append(all, item)
}

// at returns the cells for a fault and scheme, one per guard.
func (g grid) at(fault, scheme string) []Cell {
	var cells []Cell
	for _, guard := range g.guards {
		if c, ok := g.cells[gridKey{fault, scheme, guard}]; ok {
			cells = append(cells, c)
		}
	}
	return cells
}

func (g grid) has(fault, scheme string, guard chaos.Guard) bool {
	_, ok := g.cells[gridKey{fault, scheme, guard}]
	return ok
}

const notPossible = "not possible"

// impossible reports whether the scenario cannot run with this lock, in which case c.Why gives the
// reason. The harness would have retried a run that was inconclusive for any other reason.
func (c Cell) impossible() bool {
	return c.Verdict == chaos.Inconclusive && c.Expected == chaos.Inconclusive && c.Why != "" && c.Runs <= 1
}

// Outcome returns the verdict as text, or "not possible" if the lock cannot run the scenario.
func (c Cell) Outcome() string {
	if c.impossible() {
		return notPossible
	}
	return string(c.Verdict)
}

// summary returns the cell's verdict, followed by its counts unless it is inconclusive, and by the
// expected verdict if the result was unexpected.
func (c Cell) summary() string {
	text := c.Outcome()
	if counts := c.counts(); c.Verdict != chaos.Inconclusive && counts != "" {
		text += " (" + counts + ")"
	}
	if !c.AsExpected() {
		text += " EXPECTED " + string(c.Expected)
	}
	return text + c.tokenRemark()
}

// tokenRemark keeps a reader from blaming fencing for the break of a lock without tokens.
func (c Cell) tokenRemark() string {
	return textIf(sim.LacksTokenFor(c.Scheme, c.Guard), "; the lock has no token")
}

// Symptom returns a short phrase describing the cell's most serious finding.
func (c Cell) Symptom() string {
	switch {
	case c.Verdict == chaos.Inconclusive:
		return "the run did not reach the state under test"
	case c.Verdict != chaos.Breaks:
		return "nothing broke"
	case c.Mistake != nil:
		return c.Mistake.What
	case c.Repeated > 0 && c.Workload == string(chaos.Stock):
		return "items were sold twice"
	case c.Overlaps > 0 && c.severalHolders():
		return "conflicting clients held the lock at once"
	case c.Overlaps > 0 && c.Corruptions > 0:
		return "two clients held the lock at once, and an update was lost"
	case c.Corruptions > 0:
		return "an update was lost"
	case c.Overlaps > 0:
		return "two clients held the lock at once"
	case c.Others != "":
		return c.Others
	}
	return "it broke"
}

// counts formats the cell's nonzero counts and its other failures. If a run of the stock workload
// held or sold items twice, counts omits the numbers, because they depend on the machine's speed.
func (c Cell) counts() string {
	repeated := c.Repeated
	if c.Corruptions > 0 {
		repeated = 0 // already included in the corruption count
	}
	counts := check.Summarize(
		check.Count{N: c.Overlaps, One: "overlap", Many: "overlaps"},
		check.Count{N: c.Corruptions, One: "corrupted", Many: "corrupted"},
		check.Count{N: repeated, One: "written twice", Many: "written twice"},
		check.Count{N: c.Refusals, One: "refused", Many: "refused"})
	switch stock := c.Workload == string(chaos.Stock); {
	case stock && c.Repeated > 0:
		counts = []string{"items sold twice"}
	case stock && c.held():
		counts = []string{"no item sold twice"}
	}
	if c.Others != "" {
		counts = append(counts, c.Others)
	}
	return strings.Join(counts, ", ")
}

// In returns a copy of r that contains only the cells from world: [Live], [Sim] or [Progress].
func (r Results) In(world string) Results {
	r.Cells = slices.DeleteFunc(slices.Clone(r.Cells), func(c Cell) bool { return c.World != world })
	return r
}

// tested returns the number of cells, excluding impossible combinations.
func (r Results) tested() int {
	return r.count(chaos.Breaks) + r.count(chaos.Holds) + r.count(chaos.Inconclusive)
}

// count returns the number of cells with the given verdict, excluding impossible combinations.
func (r Results) count(verdict chaos.Outcome) (n int) {
	for _, c := range r.Cells {
		if c.Verdict == verdict && !c.impossible() {
			n++
		}
	}
	return n
}

// missing explains why some cells have no result, with one line per distinct reason.
func (g grid) missing() (lines []string) {
	for _, verdict := range []string{notPossible, string(chaos.Inconclusive)} {
		var reasons groups                 // each fault's affected locks, grouped by reason
		faults := map[[2]string][]string{} // keyed by reason and lock names
		for _, fault := range g.faults {
			var locks groups
			for _, scheme := range g.schemes {
				cells := g.at(fault, scheme)
				// The scenario is possible if it has a verdict with any guard.
				impossible := slices.ContainsFunc(cells, Cell.impossible) && !slices.ContainsFunc(cells, Cell.decided)
				i := slices.IndexFunc(cells, func(c Cell) bool { return c.Why != "" })
				if i >= 0 && impossible == (verdict == notPossible) {
					locks.add(cells[i].Why, scheme)
				}
			}
			for _, l := range locks {
				names := english.List(l.Names)
				reasons.add(l.Text, names)
				key := [2]string{l.Text, names}
				faults[key] = append(faults[key], fault)
			}
		}
		for _, reason := range reasons {
			var where []string
			for _, names := range reason.Names {
				key := [2]string{reason.Text, names}
				where = append(where, fmt.Sprintf("for %s in %s", names, english.List(faults[key])))
			}
			why := strings.Join(strings.Fields(reason.Text), " ")
			lines = append(lines, fmt.Sprintf("%s %s: %s", sentenceCase(verdict), strings.Join(where, "; "), why))
		}
	}
	return lines
}

// limits describes the limitations of the run.
func (r Results) limits() []string {
	live, sim := r.In(Live), r.Simulated()
	limits := []string{
		"The verdict \"holds\" means that this run found no failure, which is not a proof. A break is definite, and its command reproduces it.",
		fmt.Sprintf("The run took %.0f s on one machine with %s.", r.Meta.DurationS, plural(r.Meta.CPUs, "CPU")),
	}
	if r.Meta.Short {
		limits = append(limits, "This short run had only what the table, the advice and the claims rest on, "+
			"and measured no speed. For all locks, scenarios and measurements, run "+runAll+".")
	}
	if n := live.tested(); n > 0 {
		where := fmt.Sprintf("%s masters (%s).", r.Meta.Nodes, r.Meta.Redis)
		if r.usedMiniredis() {
			where = "miniredis, inside the harness. No real redis-server was used."
		}
		limits = append(limits, english.Sentences("The harness ran", plural(n, "combination"), "of scenario, lock and guard on", where, r.fallbacks()))
	}
	if n := sim.tested(); n > 0 {
		schedules := 0
		for _, c := range sim.Cells {
			schedules += c.Runs
		}
		limits = append(limits, fmt.Sprintf(
			"The harness searched %s using %d random schedules. The search uses simulated masters, which are tested against real ones.",
			plural(n, "combination"), schedules))
	}
	if n := r.count(chaos.Inconclusive); n > 0 {
		limits = append(limits,
			"Inconclusive: "+plural(n, "combination")+" did not reach the state under test.")
	}
	return limits
}

// schemes returns the names of the schemes tested in any world.
func (r Results) schemes() (names []string) {
	for _, world := range []string{Sim, Live, Progress} {
		for _, scheme := range r.grid(world).schemes {
			names = appendUnique(names, scheme)
		}
	}
	return names
}
