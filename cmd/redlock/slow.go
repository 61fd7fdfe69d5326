package main

import (
	"io"
	"os"
	"time"
)

// slowAfter is how long a step may take before redlock explains what it is doing. It is a variable
// so that tests can keep their output independent of machine speed.
var slowAfter = 2 * time.Second

// explainIfSlow prints text unless done is called within slowAfter.
func explainIfSlow(w io.Writer, text string) (done func()) {
	printed := make(chan struct{})
	timer := time.AfterFunc(slowAfter, func() {
		defer close(printed)
		printMessage(w, text)
	})
	return func() {
		if !timer.Stop() {
			<-printed
		}
	}
}

// isTerminal reports whether w appears to be a terminal. It also returns true for /dev/null.
func isTerminal(w io.Writer) bool {
	file, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
