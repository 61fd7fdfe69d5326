package report

import (
	"cmp"
	"fmt"
	"slices"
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

// advice answers the question of most readers: which lock should we use? It recommends only what ran.
func (r Results) advice() (all []Advice) {
	if r.Table != nil {
		all = r.Table.Advice()
	}
	if sold := r.oversold(); sold != "" {
		i := slices.IndexFunc(all, func(a Advice) bool { return a.Case == odds.ProtectsData })
		if i < 0 { // the results of earlier releases have no table
			i, all = len(all), append(all, Advice{Case: odds.ProtectsData, Take: "Let the resource check a version, or the token."})
		}
		all[i].Why = sentences(all[i].Why, sold)
	}
	if r.Table != nil && !r.Table.UsesRedis() { // the rest compares Redis with other systems
		return all
	}
	if etcd, ok := r.etcdOrThree(); ok {
		all = append(all, etcd)
	}
	if facts := r.withOthers().database(); facts != seeComparison {
		all = append(all, Advice{
			Case: "You run a database with locks",
			Take: "Use its lock, and run no Redis for one. A resource outside that database must still check a token.",
			Why:  r.fromOthers(facts),
		})
	}
	return all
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

// oversold reports whether the scenario oversell sold an item twice. How many it sold twice depends on the speed of the machine.
func (r Results) oversold() string {
	g := r.grid(Live)
	sold := func(scheme string, guard chaos.Guard, with string) string {
		c := g.cells[gridKey{"oversell", scheme, guard}]
		return when(c.decided(), with+", "+cmp.Or(when(c.Repeated > 0, "items were sold twice."), when(c.held(), "no item was sold twice."), "the run broke."))
	}
	text := sentences(sold(five, chaos.NoGuard, "With Redlock alone"), sold(five, chaos.GuardReadsWrites, "With the token checked"),
		sold(noLock, chaos.GuardCAS, "With a conditional update and no lock"))
	return when(text != "", "In one scenario, a buyer was paused before its write. "+text)
}

// withOthers returns the run that has the other systems: the comparison, if there is one.
func (r Results) withOthers() Results { return *cmp.Or(r.Comparison, &r) }

// fromOthers names the source of a text that comes from the comparison.
func (r Results) fromOthers(text string) string {
	if r.Comparison == nil || text == "" {
		return text
	}
	return "The comparison of systems, a separate run, showed the following. " + text
}

// etcdOrThree compares two ways to go on with one of three servers dead. It names no time of ours, because only etcd's was measured.
func (r Results) etcdOrThree() (a Advice, ok bool) {
	a = Advice{
		Case: "Three etcd members or Redlock on three masters",
		Take: "Take etcd if you run it already, and jobs can wait for an election. Redlock needs no election. A paused holder breaks both.",
		Why:  "etcd did not run here: make chaos PEERS=all measures its election.",
	}
	if etcd := r.withOthers().measuresOf("etcd"); etcd.FailoverMS > 0 {
		a.Why = r.fromOthers(fmt.Sprintf("On loopback and at its defaults, etcd granted %.0f ms after its leader was killed, "+
			"and %v attempts got the lock with one member dead.", etcd.FailoverMS, etcd.WithDown(1)))
	}
	return a, r.Table != nil
}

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
