package report

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// Explanations shared by the HTML and Markdown reports.
const (
	termsAbout = "Most distributed locks are leases. A lease expires after a set time, even if its holder is paused and does not notice. So the " +
		"resource that the lock protects should check each operation. Such a check is a guard. A fencing token is a number that grows with each " +
		"grant of the lock. A run breaks if data was corrupted, or if the lock failed: it was never freed, was granted too late, or gave a guard a " +
		"bad token. Without a guard it also breaks if two clients held the lock at once."
	scenariosAbout = "A scenario is a script that injects its faults at the worst moment. It shows what can happen, not how often."
	severalAbout   = "Without a guard, a run breaks if a semaphore has too many holders, or if a writer overlaps with a reader."
	searchTitle    = "Faults in the simulation"
	searchAbout    = "The harness tried random schedules with one kind of fault in virtual time. For each failure, it kept the simplest schedule."
	countsAbout    = "An overlap is a grant while an earlier holder is still working. The corrupted column counts the accepted writes that " +
		"corrupted data, and the refused column counts the operations that the guard stopped. With a guard, an overlap alone is not a break."
)

// guardAbout maps each guard to its description.
var guardAbout = map[chaos.Guard]string{
	chaos.NoGuard:          "the resource checks nothing, and relies on the lock alone",
	chaos.GuardWrites:      "the resource refuses a write if it has seen a write with a larger token",
	chaos.GuardReadsWrites: "the resource refuses a read or write if it has seen a larger token, or the same token from another holder",
	chaos.GuardCAS:         "the resource refuses a write that is based on an old version, and ignores tokens",
	chaos.GuardMark:        "the resource accepts writes only from the most recent reader",
}

// describe returns the description of a scenario or fault and the source it was taken from. Both
// are empty if this release does not know the name.
func (g grid) describe(name string) (about, source string) {
	if g.world != Live {
		fault, _ := sim.FaultByName(name)
		return fault.About, ""
	}
	name, resource, elsewhere := strings.Cut(name, "/")
	s, _ := scenarios.ByName(name)
	switch where := "with the resource in " + cmp.Or(systemNames[resource], "a "+resource); {
	case !elsewhere || s.About == "":
		return s.About, s.Source
	case slices.Contains(g.faults, name):
		return "the same as " + name + ", " + where, s.Source
	default:
		return s.About + "; " + where, s.Source
	}
}

// guardsTable returns a table describing the guards used in the run.
func (r Results) guardsTable() [][]string {
	table := [][]string{{"guard", "what it is"}}
	for _, guard := range chaos.AllGuards() {
		if slices.ContainsFunc(r.Cells, func(c Cell) bool { return c.Guard == guard }) {
			table = append(table, []string{string(guard), guardAbout[guard]})
		}
	}
	return table
}

// locksTable returns a table describing the locks used in the run.
func (r Results) locksTable() [][]string {
	table := [][]string{{"lock", "what it is"}}
	for _, scheme := range r.schemes() {
		table = append(table, []string{scheme, r.about(scheme)})
	}
	return table
}
