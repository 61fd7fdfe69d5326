package testenv

import (
	"context"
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
// condition has 450 attempts however busy the machine is.
func poll(ok func() bool) bool {
	for left := 45 * time.Second; left > 0; {
		start := time.Now()
		if ok() {
			return true
		}
		time.Sleep(time.Millisecond)
		left -= min(time.Since(start), 100*time.Millisecond)
	}
	return false
}

func deadline(t testing.TB) time.Time {
	if test, ok := t.(interface{ Deadline() (time.Time, bool) }); ok {
		if end, ok := test.Deadline(); ok {
			return end.Add(-10 * time.Second)
		}
	}
	return time.Now().Add(time.Hour) // a benchmark, or a test without a timeout
}
