package report

import (
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
)

// doubleFault is the scenario in which the tokens of this project's client repeat.
const doubleFault = "crash-after-wrong-clock"

// answer returns the sentences beside the table, at most three. The table has the facts, so they
// only draw conclusions. A sentence appears only if the run has the cells that it rests on, and if
// no other cell of their scenarios contradicts it.
func (r Results) answer() []string {
	all := []string{r.forEfficiency(), r.forCorrectness(), r.bottomLine()}
	return slices.DeleteFunc(all, func(text string) bool { return text == "" })
}

func (r Results) forEfficiency() string {
	onlyRedlockGoesOn := r.played(overview.ServerDown, one, chaos.NoGuard).fate() == stops &&
		r.played(overview.ServerDown, r.sized(five), chaos.NoGuard).fate() == goesOn
	return when(onlyRedlockGoesOn && r.always(Cell.held, chaos.NoGuard, overview.ServerDown),
		"If the lock only saves work (efficiency), take one Redis, or Redlock to go on while a server is down.")
}

func (r Results) forCorrectness() string {
	if failed := r.unforeseenDamage(); len(failed) > 0 {
		return "This project's tokens did not protect the data in " + enumerate(failed) + "."
	}
	const pause = "gc-pause"
	needsReads := r.always(Cell.damaged, chaos.GuardWrites, oldHolderFirst) && r.always(Cell.held, chaos.GuardReadsWrites, oldHolderFirst)
	needsToken := r.always(Cell.damaged, chaos.NoGuard, pause) && r.always(Cell.held, chaos.GuardReadsWrites, pause)
	return when(needsToken && needsReads,
		"If the lock protects data (correctness), let the database check its token on reads as well as writes.")
}

func (r Results) bottomLine() string {
	return when(r.always(Cell.damaged, chaos.NoGuard, "gc-pause") && r.always(Cell.held, chaos.NoGuard, "pause-in-acquire"),
		"Kleppmann was right that Redlock alone is unsafe, and antirez that it survives a pause while acquiring.")
}

// always reports whether Redlock has played a scenario with a guard, and whether every such run of
// this project's client ended that way, on any number of masters and on any resource.
func (r Results) always(ended func(Cell) bool, guard chaos.Guard, scenario string) bool {
	all := r.decided(guard, func(c Cell) bool { return c.World == Live && c.subject() == scenario && ownClient(c) })
	return ended(r.played(scenario, r.sized(five), guard)) && every(all, ended)
}

// unforeseenDamage returns the scenarios and faults in which this project's tokens did not protect
// the data, except for the double fault, which the table shows.
func (r Results) unforeseenDamage() (faults []string) {
	for _, c := range r.decided(chaos.GuardReadsWrites, ownClient) {
		if c.damaged() && c.Fault != doubleFault && c.Fault != "lost-memory-and-clock" {
			faults = appendNew(faults, c.Fault)
		}
	}
	slices.Sort(faults)
	return faults
}

// decided returns the conclusive cells of both worlds that have a guard and match a condition.
func (r Results) decided(guard chaos.Guard, match func(Cell) bool) []Cell {
	return slices.DeleteFunc(slices.Concat(r.In(Live).Cells, r.In(Sim).Cells), func(c Cell) bool { return c.Guard != guard || !c.decided() || !match(c) })
}

// played returns the cell of a scenario, or an empty one.
func (r Results) played(scenario, scheme string, guard chaos.Guard) Cell {
	for _, c := range r.Cells {
		if c.World == Live && c.Fault == scenario && c.Scheme == scheme && c.Guard == guard {
			return c
		}
	}
	return Cell{}
}

// ownClient reports whether the lock of a cell is this project's client.
func ownClient(c Cell) bool { return strings.HasPrefix(c.Scheme, five) && c.Scheme != "redlock-naive" }

// damaged reports whether the data took damage. A cell can also break without that, for example by a token that is out of order.
func (c Cell) damaged() bool { return c.broke() && c.Corruptions+c.Repeated > 0 }

func every[T any](all []T, is func(T) bool) bool {
	return !slices.ContainsFunc(all, func(one T) bool { return !is(one) })
}
