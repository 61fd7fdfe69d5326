package testenv

import (
	"context"
	"flag"
	"slices"
	"strings"
	"testing"
	"time"
)

// Bounded returns a context for the waits of one test, which ends after two minutes. If the test then
// fails, it prints where it has waited, and no further test starts, because each might hang as long.
func Bounded(t testing.TB) context.Context {
	t.Helper()
	return boundedBy(t, hangLimit(t))
}

func boundedBy(t testing.TB, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	waits := make(chan string, 1)
	nearTheEnd := time.AfterFunc(limit-limit/20, func() { waits <- stacksOfTests() })
	t.Cleanup(func() {
		cancel()
		if late := !nearTheEnd.Stop(); late && t.Failed() {
			t.Logf("after %v, the tests were waiting here:\n%s", limit, <-waits)
			flag.Set("test.failfast", "true")
		}
	})
	return ctx
}

// stacksOfTests returns the stacks of the goroutines that are in a test file, except tests that await their turn.
func stacksOfTests() string {
	return strings.Join(slices.DeleteFunc(strings.Split(stacks(), "\n\n"), func(stack string) bool {
		return !strings.Contains(stack, "_test.go") || strings.Contains(stack, "testing.(*T).Parallel")
	}), "\n\n")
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

// hangLimit grows with a long -timeout, as the race detector and the full searches have. It reads the
// flag, because t.Deadline panics inside synctest.Test.
func hangLimit(t testing.TB) time.Duration {
	timeout := flag.Lookup("test.timeout").Value.(flag.Getter).Get().(time.Duration)
	_, isTest := t.(*testing.T)
	inVirtualTime := time.Now().Before(started) // synctest begins in the year 2000
	if !isTest || timeout == 0 || inVirtualTime {
		return time.Hour
	}
	return max(2*time.Minute, timeout/8)
}
