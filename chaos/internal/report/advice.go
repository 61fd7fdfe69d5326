package report

import (
	"cmp"
	"fmt"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/odds"
)

// The locks that the report compares. They differ only in the number of masters.
const oneMaster, fiveMasters = "redlock-one", "redlock"

// noLock is the scheme in which clients use no lock.
const noLock = "no-lock"

// Compared returns the names of the two locks that the report compares: this project's client on
// one master and on five.
func Compared() []string { return []string{oneMaster, fiveMasters} }

// advice answers the question most readers have: which lock should we use? It returns nil for
// results without an odds table.
func (r Results) advice() []odds.Advice {
	if r.Table == nil {
		return nil
	}
	return r.Table.Advice()
}

// textIf returns text if shown is true, and "" otherwise. It keeps statements that the run does not
// support out of the report.
func textIf(shown bool, text string) string {
	if shown {
		return text
	}
	return ""
}

// comparisonOrSelf returns the results that cover other systems: r.Comparison if it is set, or else
// r.
func (r Results) comparisonOrSelf() Results { return *cmp.Or(r.Comparison, &r) }

// A tally counts the conclusive cells and how many of them broke.
type tally struct{ broke, reached int }

func (t tally) String() string {
	return cmp.Or(textIf(t.reached > 0, fmt.Sprintf("%d of %d", t.broke, t.reached)), "no result")
}

func (t *tally) add(c Cell) {
	if c.Verdict == chaos.Breaks {
		t.broke++
	}
	if c.decided() {
		t.reached++
	}
}

// decided reports whether the cell was tested and the result was conclusive.
func (c Cell) decided() bool { return c.broke() || c.held() }

func (c Cell) broke() bool { return c.Verdict == chaos.Breaks }
func (c Cell) held() bool  { return c.Verdict == chaos.Holds }
