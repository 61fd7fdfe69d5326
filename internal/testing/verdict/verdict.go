// Package verdict runs a function that may fail a test and captures what it reports.
package verdict

import (
	"fmt"
	"runtime"
	"testing"
)

// A Report holds the messages that a function passed to Errorf, Fatalf and Logf, respectively.
type Report struct{ Errors, Fatal, Log string }

// Of runs f with a [testing.TB] that records calls to Errorf, Fatalf and Logf instead of forwarding
// them to t.
func Of(t testing.TB, f func(t testing.TB)) Report {
	r := &recorder{TB: t}
	done := make(chan struct{})
	// Run f on its own goroutine, because Fatalf exits the goroutine that calls it.
	go func() {
		defer close(done)
		f(r)
	}()
	<-done
	return r.report
}

func (r Report) String() string { return r.Log + r.Errors + r.Fatal }

type recorder struct {
	testing.TB
	report Report
}

func (r *recorder) Logf(format string, args ...any) {
	r.report.Log += fmt.Sprintf(format+"\n", args...)
}

func (r *recorder) Errorf(format string, args ...any) {
	r.report.Errors += fmt.Sprintf(format+"\n", args...)
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.report.Fatal = fmt.Sprintf(format+"\n", args...)
	runtime.Goexit()
}
