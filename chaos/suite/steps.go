//go:build unix

package suite

import (
	"fmt"
	"io"
	"time"

	"github.com/quorumlock/quorumlock/chaos/suite/progress"
)

// A stepWriter is the output of [Suite.Play]. It knows which step is running, so that a progress line
// can say so. Otherwise a step's estimate would seem to be for the whole run.
type stepWriter struct {
	io.Writer
	step, steps int
}

// steps returns the number of steps in a run.
func (sel selection) steps() int {
	n := 1 // the scenarios
	for _, hasStep := range []bool{sel.showsTable(), sel.searches(), sel.limit() == "" || sel.Pauses > 0} {
		if hasStep {
			n++
		}
	}
	return n
}

// beginStep announces the next step, unless the run has no other.
func beginStep(w io.Writer, title string) {
	if s, ok := w.(*stepWriter); ok && s.step < s.steps {
		s.step++
		if s.steps > 1 {
			fmt.Fprintf(w, "step %d of %d: %s\n", s.step, s.steps, title)
		}
	}
}

// startProgress is like [progress.Start], but begins each line with the step, if w has one.
func startProgress(w io.Writer, line func(took time.Duration) string) (stop func()) {
	prefix := ""
	if s, ok := w.(*stepWriter); ok {
		w, prefix = s.Writer, fmt.Sprintf("step %d of %d: ", s.step, s.steps)
	}
	return progress.Start(w, func(took time.Duration) string { return prefix + line(took) })
}
