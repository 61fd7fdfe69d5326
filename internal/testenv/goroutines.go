package testenv

import (
	"runtime"
	"runtime/pprof"
	"strings"
	"testing"
)

// LeavesNoGoroutine checks, after the test and its other clean-up functions, that no more goroutines run than now.
func LeavesNoGoroutine(t testing.TB) {
	t.Helper()
	before := runtime.NumGoroutine()
	t.Cleanup(func() { NoMoreGoroutines(t, before) })
}

// NoMoreGoroutines waits until at most so many goroutines run. One counts until a moment after it has said that it is done.
// After a failure it does not wait: what has failed may have left some.
func NoMoreGoroutines(t testing.TB, than int) {
	t.Helper()
	awaitAtMost(t, than, runtime.NumGoroutine)
}

// ClientGoroutines counts the goroutines without those of embedded masters and proxies, which have several for each connection.
func ClientGoroutines() (n int) {
	for stack := range strings.SplitSeq(stacks(), "\n\n") {
		if !strings.Contains(stack, "/alicebob/miniredis/") && !strings.Contains(stack, "/chaos/live/proxy.") {
			n++
		}
	}
	return n
}

// NoMoreClientGoroutines is NoMoreGoroutines for the count of ClientGoroutines.
func NoMoreClientGoroutines(t testing.TB, than int) {
	t.Helper()
	awaitAtMost(t, than, ClientGoroutines)
}

func awaitAtMost(t testing.TB, want int, count func() int) {
	t.Helper()
	if !t.Failed() && !poll(func() bool { return count() <= want }) {
		t.Fatalf("%d goroutines run, want at most %d:\n%s", count(), want, stacks())
	}
}

// stacks returns the stacks of all goroutines, with an empty line between them.
func stacks() string {
	var all strings.Builder
	pprof.Lookup("goroutine").WriteTo(&all, 2)
	return all.String()
}
