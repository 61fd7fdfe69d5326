package testenv

import (
	"context"
	"flag"
	"slices"
	"strings"
	"testing"
	"time"
)

// Bounded returns a context that limits how long a test waits, normally to two minutes. If the test
// reaches the limit and fails, it logs where it was blocked, and no further tests are started,
// because each might hang for just as long.
func Bounded(t testing.TB) context.Context {
	t.Helper()
	return boundedBy(t, hangLimit(t))
}

func boundedBy(t testing.TB, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	waits := make(chan string, 1)
	// Capture the stacks just before the deadline, while the test is still blocked.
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

// stacksOfTests returns the stack traces of goroutines running code in a test file, excluding tests
// blocked in t.Parallel.
func stacksOfTests() string {
	return strings.Join(slices.DeleteFunc(strings.Split(stacks(), "\n\n"), func(stack string) bool {
		return !strings.Contains(stack, "_test.go") || strings.Contains(stack, "testing.(*T).Parallel")
	}), "\n\n")
}

// Eventually waits until ok returns true. If that takes too long, it fails the test, using what to
// describe the condition.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	if !poll(ok) {
		t.Fatalf("condition never met: %s", what)
	}
}

// poll calls ok until it returns true, giving up after 45 seconds. No attempt counts for more than
// 100 ms, so ok gets at least 450 attempts however busy the machine is. The delay between attempts
// grows so that a long wait does not hog the CPU.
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

// hangLimit returns the timeout for Bounded. It scales up with a long -timeout, such as those used
// for the race detector and the full searches. The limit is an hour in a benchmark, in virtual
// time, or if -timeout is 0. hangLimit reads the flag directly because t.Deadline panics inside
// synctest.Test.
func hangLimit(t testing.TB) time.Duration {
	timeout := flag.Lookup("test.timeout").Value.(flag.Getter).Get().(time.Duration)
	_, isTest := t.(*testing.T)
	inVirtualTime := time.Now().Before(started) // the synctest clock starts in the year 2000
	if !isTest || timeout == 0 || inVirtualTime {
		return time.Hour
	}
	return max(2*time.Minute, timeout/8)
}
