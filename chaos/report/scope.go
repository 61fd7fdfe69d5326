package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
)

const notTried = "not tried"

// partial reports whether the run was limited, interrupted, or only a search. Such a run says what ran, and gives no advice.
func (r Results) partial() bool {
	return r.Meta.Partial != "" || len(r.In(Live).subjects()) <= 1 // not every stored file has the field
}

// scope returns what a partial run has tried. It returns nil for a complete run.
func (r Results) scope() []string {
	if !r.partial() {
		return nil
	}
	var resources, guards, untried []string
	for _, c := range r.Cells {
		resources = appendNew(resources, cmp.Or(c.Resource, "memory"))
		guards = appendNew(guards, string(c.Guard))
	}
	for _, guard := range chaos.Guards() {
		if !slices.Contains(guards, string(guard)) {
			untried = append(untried, string(guard))
		}
	}
	list := func(title string, names []string) string {
		const mostNames = 6
		if len(names) > mostNames {
			return fmt.Sprintf("%s: %d.", title, len(names))
		}
		return title + ": " + cmp.Or(strings.Join(names, ", "), notTried) + "."
	}
	lines := []string{list("Scenarios", r.In(Live).subjects()), list("Faults in the simulation", r.Simulated().subjects()),
		list("Locks", r.schemes()), list("Resources", resources), list("Guards", guards)}
	if len(untried) > 0 {
		lines = append(lines, list("Guards "+notTried, untried))
	}
	return lines
}

// subjects returns the scenarios and faults. A scenario on several resources counts once.
func (r Results) subjects() (names []string) {
	for _, c := range r.Cells {
		names = appendNew(names, strings.TrimSuffix(c.Fault, "/"+c.Resource))
	}
	return names
}

// standIns reports whether the scenarios ran without a real redis-server.
func (r Results) standIns() bool { return r.Meta.Nodes == "embedded" }

// caveats returns what a reader must know before any result, or "".
func (r Results) caveats() string {
	embedded := r.standIns() && len(r.In(Live).Cells) > 0
	return sentences(when(embedded, "This run used no Redis: its masters were stand-ins, embedded in the harness."), r.busy())
}

// where says where the scenarios ran.
func (r Results) where() string {
	if r.standIns() {
		return "on stand-ins for Redis, with real client processes"
	}
	return "on real masters and client processes"
}

// plural returns a number with its noun.
func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
