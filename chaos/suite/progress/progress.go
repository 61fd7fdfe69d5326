//go:build unix

// Package progress is plumbing of the chaos harness: it shows the progress of a long task.
package progress

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/soak"
)

// Start shows the progress of a long task until stop is called: in place on a terminal, and as a line every ten seconds elsewhere.
func Start(w io.Writer, line func(took time.Duration) string) (stop func()) {
	every, begin, end := 10*time.Second, "", "\n"
	if OnTerminal(w) {
		every, begin, end = 200*time.Millisecond, InPlace, ""
	}
	start := time.Now()
	stopLines := soak.Every(every, func() { fmt.Fprint(w, begin, line(time.Since(start)), end) })
	return func() {
		stopLines()
		fmt.Fprint(w, begin)
	}
}

// InPlace clears the current line of a terminal.
const InPlace = "\r\033[K"

// OnTerminal reports whether w writes to a terminal.
func OnTerminal(w io.Writer) bool {
	f, ok := w.(interface{ Stat() (os.FileInfo, error) })
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// Left estimates the remaining time.
func Left(took time.Duration, done, all int64) string {
	if done == 0 {
		return "?"
	}
	return (took * time.Duration(all-done) / time.Duration(done)).Round(time.Second).String()
}
