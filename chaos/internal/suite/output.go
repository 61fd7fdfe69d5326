//go:build unix

package suite

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
)

// printOutcome prints the outcome of a run.
func printOutcome(w io.Writer, result live.Result, expected chaos.Outcome) {
	v := result.Verdict
	text := string(v.Outcome)
	switch {
	case expected == chaos.Unknown || v.Outcome == chaos.Inconclusive: // there is nothing to compare
	case v.Outcome == expected:
		text += ", as expected"
	default:
		text += fmt.Sprintf(", EXPECTED %s", expected)
	}
	fmt.Fprintf(w, "  => %s\n", strings.Join(append([]string{text}, v.Summary()...), ", "))
	if result.Err != nil {
		fmt.Fprintf(w, "     inconclusive: %v\n", result.Err)
	}
}

// An orderedOutput writes the output of concurrent runs in run order. Output from the first
// unfinished run is written immediately, and the rest is buffered.
type orderedOutput struct {
	mu       sync.Mutex
	out      io.Writer
	buffers  []bytes.Buffer
	finished []bool
	first    int // index of the first unfinished run
}

// A runWriter is the writer for run n of an orderedOutput.
type runWriter struct {
	*orderedOutput
	n int
}

func (p runWriter) Write(b []byte) (int, error) {
	q := p.orderedOutput
	q.mu.Lock()
	defer q.mu.Unlock()
	if p.n == q.first {
		return q.out.Write(b)
	}
	return q.buffers[p.n].Write(b)
}

// finish marks run n as finished and flushes any output that was waiting for it.
func (q *orderedOutput) finish(n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.finished[n] = true
	for q.first < len(q.finished) && q.finished[q.first] {
		q.first++
		if q.first < len(q.buffers) {
			q.buffers[q.first].WriteTo(q.out)
		}
	}
}
