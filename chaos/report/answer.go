package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
)

// answer returns the main result of the run, in up to three sentences. It leaves out each one that the run has not shown.
func (r Results) answer() []string {
	return slices.DeleteFunc([]string{r.pauseBreaks(), r.guardHelps(), r.mastersHelp()}, func(text string) bool { return text == "" })
}

func (r Results) pauseBreaks() string {
	g := r.grid(Live)
	alone := func(scheme string) Cell { return g.cells[gridKey{"gc-pause", scheme, chaos.NoGuard}] }
	switch {
	case !alone(five).broke():
		return ""
	case slices.ContainsFunc(g.schemes, func(scheme string) bool { return alone(scheme).held() }):
		return "One long pause breaks Redlock: its holder goes on working after the next client has got the lock."
	}
	return "One long pause breaks every lock that expires: its holder goes on working after the next client has got the lock."
}

// guardHelps says what a check of the token at each read and write did for five masters, and where it failed.
func (r Results) guardHelps() string {
	const doubleFault = "lost-memory-and-clock"
	helped, failed := false, []string(nil)
	for _, g := range []grid{r.grid(Live), r.grid(Sim)} {
		for _, fault := range g.faults {
			guarded := g.cells[gridKey{fault, five, chaos.GuardReadsWrites}]
			helped = helped || g.world == Live && guarded.held() && g.cells[gridKey{fault, five, chaos.NoGuard}].broke()
			if guarded.broke() {
				failed = appendNew(failed, fault)
			}
		}
	}
	slices.Sort(failed)
	const held = "With a guard, the database refused the old holder and lost no update"
	switch {
	case helped && len(failed) == 0:
		return held + "."
	case helped && slices.Equal(failed, []string{doubleFault}):
		return held + ", unless a master lost its data and also had a wrong clock."
	case len(failed) > 0:
		return "A guard at the database did not help in " + strings.Join(failed, ", ") + "."
	}
	return ""
}

func (r Results) mastersHelp() string {
	return when(r.grid(Live).cells[gridKey{"minority-down", five, chaos.NoGuard}].held(),
		"More masters buy availability: with two of five Redis servers dead, clients still got the lock.")
}

// evidence returns the counts behind the answer.
func (r Results) evidence() string { return sentences(r.tokenHelps(), r.mailedTwice()) }

// tokenHelps reports how often five masters broke, and how often a check of the token then helped.
func (r Results) tokenHelps() string {
	g := r.grid(Live)
	var alone, checked tally
	var again []string
	for _, fault := range g.inMemory {
		c := g.cells[gridKey{fault, five, chaos.NoGuard}]
		alone.add(c)
		if c.broke() {
			guarded := g.cells[gridKey{fault, five, chaos.GuardReadsWrites}]
			checked.add(guarded)
			if guarded.broke() {
				again = append(again, fault)
			}
		}
	}
	return sentences(
		when(alone.reached > 0, fmt.Sprintf("Redlock on five masters broke in %v scenarios while the resource checked nothing.", alone)),
		when(checked.reached > 0, fmt.Sprintf("The harness repeated %d of these breaks with the token checked on each read and write, and %d of them held.",
			checked.reached, checked.reached-checked.broke)),
		when(len(again) > 0, "The check did not help in "+strings.Join(again, ", ")+"."))
}
