package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
)

// mailedTwice reports a break that is out of the resource's sight.
func (r Results) mailedTwice() string {
	g := r.grid(Live)
	mailed := slices.ContainsFunc(g.schemes, func(scheme string) bool { return beyondGuards(g.at("mail-twice", scheme)) })
	return when(mailed, "A token protects only the resource that checks it: in one scenario, a paused holder still sent an email twice.")
}

// noGuardHelps reports the breaks that no check at the resource prevented, with any lock.
func (r Results) noGuardHelps() string {
	played, searched := r.grid(Live).unguarded(), r.grid(Sim).unguarded()
	return sentences(
		when(played != "", "No check that was tried helped "+played+"."),
		when(searched != "", "In the simulation, no check that was tried helped "+searched+"."))
}

// unguarded lists the locks that no guard helped, each with its faults.
func (g grid) unguarded() string {
	var locks groups // by their faults
	for _, scheme := range slices.Sorted(slices.Values(g.schemes)) {
		faults := slices.DeleteFunc(slices.Clone(g.inMemory), func(fault string) bool { return !beyondGuards(g.at(fault, scheme)) })
		slices.Sort(faults)
		const mostNames = 3
		if g.world == Sim && len(faults) > mostNames {
			locks.add("under "+plural(len(faults), "fault"), scheme)
		} else if len(faults) > 0 {
			locks.add("in "+strings.Join(faults, ", "), scheme)
		}
	}
	var parts []string
	for _, group := range locks {
		parts = append(parts, fmt.Sprint(strings.Join(group.Names, " and "), " ", group.Text))
	}
	return strings.Join(parts, "; ")
}

// beyondGuards reports whether a lock never held, and broke either with a strong one or out of the resource's sight, as in a deadlock.
func beyondGuards(cells []Cell) bool {
	return !slices.ContainsFunc(cells, Cell.held) && slices.ContainsFunc(cells, func(c Cell) bool {
		strong := c.Guard == chaos.GuardReadsWrites || c.Guard == chaos.GuardCAS
		unseen := c.Others != "" && c.Overlaps == 0 && c.Corruptions == 0
		return c.broke() && (strong || unseen)
	})
}
