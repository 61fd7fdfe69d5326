package testenv

import (
	"fmt"
	"os"
	"runtime"
	"runtime/pprof"
	"strings"
	"testing"
)

// LeavesNoGoroutine checks for goroutine leaks. It fails the test if, after the test and its other
// cleanup functions finish, more goroutines are running than at the time of the call.
func LeavesNoGoroutine(t testing.TB) {
	t.Helper()
	before := runtime.NumGoroutine()
	t.Cleanup(func() { NoMoreGoroutines(t, before) })
}

// NoMoreGoroutines waits for the number of goroutines to drop to the given limit and fails the test
// if it does not. Waiting is necessary because a goroutine is still counted briefly after it
// signals completion. The check is skipped if the test has already failed, since the failure may
// have leaked goroutines.
func NoMoreGoroutines(t testing.TB, limit int) {
	t.Helper()
	awaitAtMost(t, limit, runtime.NumGoroutine)
}

// ClientGoroutines returns the number of goroutines, excluding those of embedded masters and
// proxies, which run several per connection.
func ClientGoroutines() (n int) {
	for stack := range strings.SplitSeq(stacks(), "\n\n") {
		if !strings.Contains(stack, "/alicebob/miniredis/") && !strings.Contains(stack, "/masters/proxy.") {
			n++
		}
	}
	return n
}

// NoMoreClientGoroutines is like [NoMoreGoroutines] but counts with [ClientGoroutines].
func NoMoreClientGoroutines(t testing.TB, limit int) {
	t.Helper()
	awaitAtMost(t, limit, ClientGoroutines)
}

func awaitAtMost(t testing.TB, want int, count func() int) {
	t.Helper()
	if !t.Failed() && !poll(func() bool { return count() <= want }) {
		t.Fatalf("%d goroutines are running, want at most %d:\n%s", count(), want, stacks())
	}
}

// FailOnBlockedGoroutines returns the exit status for TestMain, given that of the tests. It fails if
// they have left a goroutine that can never be woken. Unlike a count, this needs no waiting, and
// ignores the goroutines of open servers and connections.
func FailOnBlockedGoroutines(status int) int {
	var leaked strings.Builder
	profile := pprof.Lookup("goroutineleak")
	profile.WriteTo(&leaked, 1) // runs the garbage collection that finds them
	if status == 0 && profile.Count() > 0 {
		fmt.Fprintf(os.Stderr, "goroutines are blocked forever:\n%s\n", &leaked)
		return 1
	}
	return status
}

// stacks returns the stack traces of all goroutines, separated by blank lines.
func stacks() string {
	var all strings.Builder
	pprof.Lookup("goroutine").WriteTo(&all, 2) // 2 lists each goroutine separately
	return all.String()
}
