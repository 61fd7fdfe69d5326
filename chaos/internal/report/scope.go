package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
)

const notTried = "not tried"

// runAll is the command for a run that is not short.
const runAll = "make chaos ALL=1"

// partial reports whether the run was restricted, was interrupted, or was only a search. The report
// for such a run lists what ran and gives no advice.
func (r Results) partial() bool {
	// Some stored results lack Meta.Partial, so check the number of scenarios too.
	return r.Meta.Partial != "" || len(r.In(Live).subjects()) <= 1
}

// scope describes what a partial run covered. It returns nil for a complete run.
func (r Results) scope() []string {
	if !r.partial() {
		return nil
	}
	var resources, guards, untried, withoutTokens []string
	for _, c := range r.Cells {
		resources = appendUnique(resources, cmp.Or(c.Resource, "memory"))
		guards = appendUnique(guards, string(c.Guard))
		if c.tokenRemark() != "" {
			withoutTokens = appendUnique(withoutTokens, c.Scheme)
		}
	}
	for _, guard := range chaos.Guards() {
		if !slices.Contains(guards, string(guard)) {
			untried = append(untried, string(guard))
		}
	}
	if i := slices.Index(guards, string(chaos.NoGuard)); i >= 0 {
		guards[i] += " (the lock alone)"
	}
	list := func(title string, names []string) string {
		const maxNames = 6
		if len(names) > maxNames {
			return fmt.Sprintf("%s: %d.", title, len(names))
		}
		return title + ": " + cmp.Or(strings.Join(names, ", "), notTried) + "."
	}
	lines := []string{
		list("Scenarios", r.In(Live).subjects()),
		list("Faults in the simulation", r.Simulated().subjects()),
		list("Locks", r.schemes()),
		list("Resources", resources),
		list("Guards", guards),
	}
	if len(untried) > 0 {
		lines = append(lines, list("Guards "+notTried, untried))
	}
	if len(withoutTokens) > 0 {
		lines = append(lines, "Fencing refuses nothing if a lock has no token, like "+english.List(withoutTokens)+".")
	}
	return lines
}

// subjects returns the names of the scenarios and faults in r. A scenario that ran on several
// resources is listed once.
func (r Results) subjects() (names []string) {
	for _, c := range r.Cells {
		names = appendUnique(names, c.subject())
	}
	return names
}

// subject returns the cell's scenario or fault name without the resource suffix.
func (c Cell) subject() string { return strings.TrimSuffix(c.Fault, "/"+c.Resource) }

// usedMiniredis reports whether the scenarios ran without a real redis-server.
func (r Results) usedMiniredis() bool { return r.Meta.Nodes == embeddedKind }

const embeddedKind = "embedded"

// onOtherMasters returns the scenarios that ran on fallback masters, grouped by kind of master.
func (r Results) onOtherMasters() (kinds groups) {
	for _, c := range r.Cells {
		if c.Nodes != "" && !c.impossible() {
			kinds.add(c.Nodes, c.Fault)
		}
	}
	return kinds
}

// fallbacks describes which scenarios ran on a different kind of master than the rest. It returns
// "" if none did.
func (r Results) fallbacks() (text string) {
	for _, kind := range r.onOtherMasters() {
		text = english.Sentences(text, fmt.Sprintf("The %s masters could not run %s on this machine, so the harness used %s instead.",
			r.Meta.Nodes, english.List(kind.Names), describeNodes(kind.Text)))
	}
	return text
}

// describeNodes returns the display name for a kind of master.
func describeNodes(kind string) string {
	if kind == embeddedKind {
		return "miniredis"
	}
	return kind + " masters"
}

// caveats returns any warnings that the reader should see before the results.
func (r Results) caveats() string {
	embedded := r.usedMiniredis() && len(r.In(Live).Cells) > 0
	missed := slices.ContainsFunc(r.Cells, func(c Cell) bool { return c.Missed() && !c.Busy })
	return english.Sentences(
		textIf(embedded, "This run used no Redis: its masters were miniredis, a fake Redis inside the harness."),
		r.fallbacks(),
		r.busyWarning(),
		textIf(missed, "Some runs did not reach the state under test, so they have no result."))
}

// where returns a phrase describing where the scenarios ran.
func (r Results) where() string {
	onMiniredis := func(c Cell) bool { return c.Nodes == embeddedKind && !c.impossible() }
	onRealMasters := func(c Cell) bool { return c.World == Live && c.Nodes != embeddedKind }
	some := slices.ContainsFunc(r.Cells, onMiniredis)
	switch {
	case r.usedMiniredis(), some && !slices.ContainsFunc(r.Cells, onRealMasters):
		return "on miniredis, with real client processes"
	case some:
		return "on real masters or miniredis, with real client processes"
	}
	return "on real masters and client processes"
}

// plural returns n followed by noun, pluralized if necessary.
func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
