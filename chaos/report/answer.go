package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
)

// doubleFault is the scenario in which the tokens of this project's client repeat.
const doubleFault = "crash-after-wrong-clock"

// answer returns the verdict on Redlock and one Redis, in up to three paragraphs. A sentence appears only if the run has cells for it, and
// if all cells that it speaks of agree with it, in the scenarios and in the simulation.
func (r Results) answer() []string {
	guard := sentences(r.counterFails(), r.tokensHold())
	return slices.DeleteFunc([]string{r.mastersHelp(), r.pauseBreaks(), when(guard != "", guardIs+guard)}, func(text string) bool { return text == "" })
}

const guardIs = "To protect data, give each holder a growing number (a token), and let the database refuse old tokens. "

func (r Results) mastersHelp() string {
	ofRedlock := r.decided(chaos.NoGuard, func(c Cell) bool { return c.Fault == "minority-down" && ownClient(c) })
	return when(r.played("minority-down", five, chaos.NoGuard).held() && every(ofRedlock, Cell.held),
		"Take one Redis, unless locking must go on while a server is down. In that case take Redlock on three or more independent "+
			"servers (masters). Redlock needs only a majority of them: with two of five masters dead, clients still got the lock.")
}

func (r Results) pauseBreaks() string {
	const neverExpires = "setnx"
	paused := r.decided(chaos.NoGuard, func(c Cell) bool {
		scenario, _, _ := strings.Cut(c.Fault, "/")
		return (scenario == "gc-pause" || scenario == "client-pause") && c.Scheme != neverExpires
	})
	const how = ", because the old holder goes on working after the next client has got the lock."
	switch {
	case !r.played("gc-pause", five, chaos.NoGuard).broke():
		return ""
	case every(paused, Cell.broke):
		return "A lock alone is not safe. One long pause breaks every lock that expires" + how
	}
	return "One long pause breaks Redlock" + how
}

// counterFails reports what a guard did with the token that most users of one Redis have.
func (r Results) counterFails() string {
	restarted := r.decided(chaos.GuardReadsWrites, func(c Cell) bool {
		return c.Scheme == base && (c.Fault == "crash-no-persistence" || c.Fault == "master-amnesia")
	})
	return when(len(restarted) > 0 && every(restarted, Cell.damaged),
		"With tokens from a Redis counter (INCR), an update was still lost when Redis restarted without that counter.")
}

// tokensHold reports what a guard did with the tokens of this project's client, on any number of masters.
func (r Results) tokensHold() string {
	guarded := r.decided(chaos.GuardReadsWrites, ownClient)
	var failed []string
	for _, c := range guarded {
		if c.damaged() {
			failed = appendNew(failed, c.Fault)
		}
	}
	slices.Sort(failed)
	helped := slices.ContainsFunc(guarded, func(c Cell) bool {
		return c.Scheme == five && c.held() && r.played(c.Fault, five, chaos.NoGuard).broke()
	})
	onlyDoubleFault := every(failed, func(fault string) bool { return fault == doubleFault || fault == "lost-memory-and-clock" })
	switch {
	case helped && onlyDoubleFault:
		return "With this project's tokens, no update was lost" + when(len(failed) > 0, " unless a master both lost its data and had a wrong clock") + "."
	case len(failed) > 0:
		return "This project's tokens did not protect the data in " + strings.Join(failed, ", ") + "."
	}
	return ""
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
		when(alone.reached > 0, fmt.Sprintf("When the resource checked nothing, Redlock on five masters broke in %v scenarios.", alone)),
		when(checked.reached > 0, fmt.Sprintf("The harness played %d of the broken scenarios again with the token checked on each read and write, "+
			"and %s of them broke.", checked.reached, cmp.Or(when(checked.broke > 0, fmt.Sprint(checked.broke)), "none"))),
		when(len(again) > 0, "The check did not help in "+strings.Join(again, ", ")+"."))
}
