//go:build unix

package main

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/soak"
)

// startBar shows the progress of a long task until stop is called: in place on a terminal, and as a line every ten seconds elsewhere.
func startBar(w io.Writer, line func(took time.Duration) string) (stop func()) {
	every, begin, end := 10*time.Second, "", "\n"
	if onTerminal(w) {
		every, begin, end = 200*time.Millisecond, inPlace, ""
	}
	start := time.Now()
	stopLines := soak.Every(every, func() { fmt.Fprint(w, begin, line(time.Since(start)), end) })
	return func() {
		stopLines()
		fmt.Fprint(w, begin)
	}
}

// inPlace clears the current line of a terminal.
const inPlace = "\r\033[K"

func onTerminal(w io.Writer) bool {
	f, ok := w.(interface{ Stat() (os.FileInfo, error) })
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// left estimates the remaining time.
func left(took time.Duration, done, all int64) string {
	if done == 0 {
		return "?"
	}
	return (took * time.Duration(all-done) / time.Duration(done)).Round(time.Second).String()
}
