package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
)

// mailedTwice describes the duplicate email, a failure that the resource cannot detect. It returns
// "" if the run did not show it.
func (r Results) mailedTwice() string {
	g := r.grid(Live)
	mailed := slices.ContainsFunc(g.schemes, func(scheme string) bool {
		return beyondGuards(g.at("mail-twice", scheme))
	})
	return textIf(mailed, "A token protects only the resource that checks it: in one scenario, a paused holder still sent an email twice.")
}

// noGuardHelps describes the breaks, across all locks, that no check at the resource prevented.
func (r Results) noGuardHelps() string {
	live, simulated := r.grid(Live).unguarded(), r.grid(Sim).unguarded()
	return english.Sentences(
		textIf(live != "", "None of the tested checks helped "+live+"."),
		textIf(simulated != "", "In the simulation, none of the tested checks helped "+simulated+"."))
}

// unguarded lists the locks for which no guard helped, each with the faults that broke it.
func (g grid) unguarded() string {
	var locks groups // grouped by their faults
	for _, scheme := range slices.Sorted(slices.Values(g.schemes)) {
		faults := slices.DeleteFunc(slices.Clone(g.inMemory), func(fault string) bool {
			return !beyondGuards(g.at(fault, scheme))
		})
		slices.Sort(faults)
		const maxNames = 3
		if g.world == Sim && len(faults) > maxNames {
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

// beyondGuards reports whether a lock held in none of the cells, and broke either despite a strong
// guard or in a way that the resource cannot detect, such as a deadlock.
func beyondGuards(cells []Cell) bool {
	return !slices.ContainsFunc(cells, Cell.held) && slices.ContainsFunc(cells, func(c Cell) bool {
		strong := c.Guard == chaos.GuardReadsWrites || c.Guard == chaos.GuardCAS
		unseen := c.Others != "" && c.Overlaps == 0 && c.Corruptions == 0
		return c.broke() && (strong || unseen)
	})
}
