//go:build unix

// Package progress displays the progress of a long-running task. It is an implementation detail of
// the chaos harness.
package progress

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/quorumlock/quorumlock/chaos/internal/soak"
)

// Start periodically writes the result of line to w until stop is called. On a terminal it updates
// a single line in place; otherwise it prints a new line every ten seconds.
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

// InPlace is the escape sequence that clears the current terminal line.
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

// Left returns a clause such as ", about 5s left", given how long it took to complete done out of all
// steps. It returns "" until the first step is done.
func Left(took time.Duration, done, all int64) string {
	if done == 0 {
		return ""
	}
	left := took * time.Duration(all-done) / time.Duration(done)
	return fmt.Sprintf(", about %v left", left.Round(time.Second))
}
