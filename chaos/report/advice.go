package report

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/odds"
)

// The locks that the report compares. They differ only in the number of masters.
const one, five = "redlock-one", "redlock"

// noLock is the scheme in which clients use no lock.
const noLock = "no-lock"

// Compared returns their names.
func Compared() []string { return []string{one, five} }

// Advice is a recommendation for one case, and the figures that support it.
type Advice = odds.Advice

// advice answers the question of most readers: which lock should we use? The results of earlier releases have no table, and so no advice.
func (r Results) advice() []Advice {
	if r.Table == nil {
		return nil
	}
	return r.Table.Advice()
}

const notShown = "Not tried, or inconclusive."

// sentences joins the texts that are not empty.
func sentences(texts ...string) string {
	return strings.Join(strings.Fields(strings.Join(texts, " ")), " ")
}

// when returns a text if the run has shown it, and otherwise "".
func when(shown bool, text string) string {
	if shown {
		return text
	}
	return ""
}

// withOthers returns the run that has the other systems: the comparison, if there is one.
func (r Results) withOthers() Results { return *cmp.Or(r.Comparison, &r) }

// available reports whether a client got the lock while masters were down.
func (r Results) available() string {
	ones, fives := r.measuresOf(one), r.measuresOf(five)
	if ones.WithDown(1).Tried == 0 || fives.WithDown(2).Tried == 0 {
		return notShown
	}
	text := fmt.Sprintf("With the only Redis master killed, %v attempts got the lock. With two of Redlock's five masters killed, %v attempts did.",
		ones.WithDown(1), fives.WithDown(2))
	var others []string // the locks of one system share a sentence if their results are the same
	for _, l := range r.Locks {
		system, granted := r.system(l.Name), r.measuresOf(l.Name).WithDown(1)
		switch {
		case system == systemNames[redis] || granted.Tried == 0:
		case l.Servers == 1:
			others = appendNew(others, fmt.Sprintf("With the only %s server killed, %v attempts did.", system, granted))
		default:
			others = appendNew(others, fmt.Sprintf("With one of %d %s servers killed, %v attempts did.", l.Servers, system, granted))
		}
	}
	return sentences(text, sentences(others...))
}

const seeComparison = "Not tried. To compare them: chaos run --peers all, or make chaos PEERS=all in a checkout."

// oldHolderFirst is the scenario in which a check of writes alone loses an update.
const oldHolderFirst = "gc-pause-before-write-of-2"

// database reports what the run measured with the locks of other systems than Redis, and with Redlock beside them.
func (r Results) database() string {
	var others []string
	for _, l := range r.Locks {
		if r.system(l.Name) != systemNames[redis] {
			others = append(others, l.Name)
		}
	}
	if others == nil {
		return seeComparison
	}
	var facts groups
	g := r.grid(Live)
	add := func(fault string, guard chaos.Guard, ended func(Cell) bool, fact string) {
		for _, lock := range append([]string{five}, others...) {
			if ended(g.cells[gridKey{fault, lock, guard}]) {
				facts.add(fact, lock)
			}
		}
	}
	add("gc-pause", chaos.NoGuard, Cell.broke, "With %s, a paused holder damaged the data if the resource checked nothing.")
	add("gc-pause", chaos.NoGuard, Cell.impossible, "That pause could not be tried with %s.")
	add(oldHolderFirst, chaos.GuardWrites, Cell.broke, "If the paused holder wrote first, a check of the tokens of writes was not enough for %s.")
	add(oldHolderFirst, chaos.GuardReadsWrites, Cell.held, "A check of reads and writes protected the data with %s.")
	add(oldHolderFirst, chaos.GuardReadsWrites, Cell.broke, "Even a check of reads and writes failed with %s.")
	add("server-clock-jump", chaos.NoGuard, Cell.broke, "A jump of all servers' clocks broke %s.")
	add("server-clock-jump", chaos.NoGuard, Cell.held, "A jump of all servers' clocks did no harm to %s.")
	add("server-clock-jump", chaos.NoGuard, Cell.impossible, "That jump could not be tried with %s.")
	if len(facts) == 0 {
		return seeComparison
	}
	var text []string
	for _, fact := range facts {
		text = append(text, fmt.Sprintf(fact.Text, enumerate(fact.Names)))
	}
	return strings.Join(text, " ")
}

// enumerate returns names as in a sentence: "a, b and c". There must be at least one.
func enumerate(names []string) string {
	last := len(names) - 1
	return when(last > 0, strings.Join(names[:last], ", ")+" and ") + names[last]
}

// A tally counts conclusive cells, and those of them that broke.
type tally struct{ broke, reached int }

func (t tally) String() string {
	return cmp.Or(when(t.reached > 0, fmt.Sprintf("%d of %d", t.broke, t.reached)), "no result")
}

func (t *tally) add(c Cell) {
	if c.Verdict == chaos.Breaks {
		t.broke++
	}
	if c.decided() {
		t.reached++
	}
}

// decided reports whether the cell was tested, with a conclusive result.
func (c Cell) decided() bool { return c.broke() || c.held() }

func (c Cell) broke() bool { return c.Verdict == chaos.Breaks }
func (c Cell) held() bool  { return c.Verdict == chaos.Holds }
