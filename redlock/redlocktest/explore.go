package redlocktest

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// A Scenario describes two calls to the code under test and the data they operate on. [Explore]
// runs the calls under many schedules, each a different interleaving with at most one fault.
type Scenario struct {
	// A and B each construct the code under test from p, call it once, and return its error. They
	// run in separate goroutines, once per schedule, and ctx is canceled when the schedule
	// finishes. If B is nil, A is used for both. The two should operate on the same data. Calls
	// with different effects reveal more bugs.
	A, B func(ctx context.Context, p *Process) error

	// Reset restores the data before each schedule. It need not reset stored tokens, because tokens
	// increase from one schedule to the next.
	Reset func() error

	// State returns a copy of the data that the calls modify, excluding tokens, timestamps and
	// generated IDs. Explore compares the results with [reflect.DeepEqual]. It also calls State
	// between a call's steps to see what they change, and ignores errors at those points, so State
	// must return its errors rather than fail the test.
	State func() (any, error)

	// Check, if non-nil, validates each schedule instead of the default comparison with serial
	// execution. It receives the errors from A and B and returns an error if the data is wrong. Use
	// it if a call may leave its work half done or has several critical sections, or for an
	// invariant that is not visible in the final state, such as "the card was charged at most
	// once".
	Check func(a, b error) error

	// Replay names a schedule from a failure report. Explore runs that schedule first and, if it
	// still fails, runs no others.
	Replay string
}

// Explore finds missing or misplaced guards, the fencing token checks that protect a resource. It
// runs two calls against each other, using the test's real resources and in-memory masters. It
// accepts the same options as [redlock.New].
//
// In each schedule, one call runs up to one of its steps (see [Process]), where Explore injects one
// of three faults:
//
//   - pause: the process is suspended until its leases expire. The step is already past every
//     context check, so it still arrives. This reveals an unguarded write.
//   - late: the process gets a timeout and continues, but the request arrives anyway. This reveals
//     a retry that does the work twice.
//   - unnoticed: the masters lose the keys, as they would after a clock jump, while the process
//     still considers its locks valid. This reveals an unguarded read, or code that ignores the
//     guard's refusal.
//
// The other call takes some number of steps before the affected step arrives, and then both run to
// completion. Explore tries every combination of fault, step, and number of steps taken by the
// other call. It also runs the same schedules without a fault, under the name overlap. These reveal
// work done outside the lock, a wrong lock name, readers that write, or a single stored token
// shared by several locks or slots. If A and B have no lock in common and Check is nil, Explore
// also runs each against itself.
//
// After each schedule, the state must be one that running the calls serially could produce. A call
// that returned nil must have taken effect, unless it found the lock held and changed nothing. A
// call that failed may or may not have taken effect, but must not be half done. Otherwise Explore
// fails the test and prints the shortest failing trace.
//
// On a busy machine, a timeout in the code under test can make an individual run fail. Explore
// therefore replays each failing schedule, and passes only if every one then produces a correct
// outcome three times.
//
// Explore stops soon after the first failing schedule. It also stops once it has used half the time
// remaining until the test's deadline, in which case it passes with a warning that describes its
// coverage.
//
// Explore also fails the test if it sees no lock, no step or no state change, or if it sees a write
// that faults cannot reach because it happens outside any step or long after its call returned. It
// logs any warnings and the number of schedules run and skipped. Leases expire only through faults,
// regardless of the TTL, and a minimum hold does not outlast the release, so a slow machine cannot
// fail a test.
func Explore(t testing.TB, s Scenario, opts ...redlock.Option) {
	t.Helper()
	if s.A == nil || s.Reset == nil || s.State == nil {
		t.Fatalf("redlocktest: a Scenario needs A, Reset and State")
	}
	opts = append(opts[:len(opts):len(opts)], redlock.WithClock(clock.Runtime()))
	e := newExplorer(s, New(t, opts...), stopTime(t))
	trace, err := e.explore()
	for _, warning := range e.warnings {
		t.Logf("redlocktest: warning: %s", warning)
	}
	switch {
	case err != nil && strings.Contains(err.Error(), fmt.Sprintf("%T", new(conn))):
		// The error names Explore's connection wrapper, which the code under test can obtain only
		// through sql.Conn.Raw.
		t.Fatalf("redlocktest: %v\n\n%s", err, rawRemedy)
	case err != nil:
		t.Fatalf("redlocktest: %v", err)
	case trace != "":
		t.Errorf("redlocktest: %s", trace)
	default:
		t.Logf("redlocktest: no schedule is broken: %s", e.counts())
	}
}
