package testenv

import (
	"context"
	"flag"
	"testing"
	"time"
)

// Bounded returns a context for one test. It ends shortly before go test ends the test, so a busy machine does not reach its end.
func Bounded(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithDeadline(context.Background(), deadline(t))
	t.Cleanup(cancel)
	return ctx
}

// Eventually waits until ok returns true.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	if !poll(ok) {
		t.Fatalf("never came true: %s", what)
	}
}

// poll calls ok until it returns true, and gives up after 45 seconds. A slow attempt counts as 100 ms, so the
// condition has 450 attempts however busy the machine is. The pauses grow, so that a long wait leaves the processors to others.
func poll(ok func() bool) bool {
	for waited := time.Duration(0); waited < 45*time.Second; {
		start := time.Now()
		if ok() {
			return true
		}
		time.Sleep(min(time.Millisecond+waited/20, 20*time.Millisecond))
		waited += min(time.Since(start), 100*time.Millisecond)
	}
	return false
}

var started = time.Now()

// deadline reads the flag, because t.Deadline panics inside synctest.Test.
func deadline(t testing.TB) time.Time {
	timeout := flag.Lookup("test.timeout").Value.(flag.Getter).Get().(time.Duration)
	if _, isTest := t.(*testing.T); isTest && timeout > 0 {
		return started.Add(timeout - 10*time.Second)
	}
	return time.Now().Add(time.Hour) // a benchmark, or a test without a timeout
}
