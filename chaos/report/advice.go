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
