package redlocktest

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// A Scenario has two calls of the code under test, and the data on which they work.
type Scenario struct {
	// A and B build the code under test from the parts of p, call it once, and return its error. They run in goroutines of their own, once
	// for each schedule. ctx ends with the schedule. If B is nil, A takes its place. Let both work on the same data.
	// Calls with different effects show more.
	A, B func(ctx context.Context, p *Process) error

	// Reset restores the data before each schedule. It need not reset the tokens, because they grow from one schedule to the next.
	Reset func() error

	// State returns a copy of the data that the calls change, without tokens, times and generated IDs. Explore compares the results with
	// [reflect.DeepEqual]. It also calls State between the steps of a call, to see what they change. It ignores an
	// error there, so State must return its errors, and not fail the test.
	State func() (any, error)

	// Check, if it is set, judges each schedule in place of the serial orders. It gets the errors of A and B, and returns an error if the
	// data is wrong. Use it if a call may leave its work half done, or has several critical sections. Also use it for a rule that the final
	// state does not show, such as "the card was charged at most once".
	Check func(a, b error) error

	// Replay is the name of a schedule from a report. Explore plays it first, and plays no other if it is still broken.
	Replay string
}

// Explore finds a missing or misplaced guard. It plays two calls against each other, on the real resources of the test and on masters in
// memory. The options are those of [redlock.New].
//
// In a schedule, one call runs up to one of its steps, see [Process]. That step meets one of three faults:
//
//   - pause: the process stops until its leases have ended. The step is past every check of the context, so it still arrives.
//     This reveals a write without a guard.
//   - late: the process gets a timeout, and goes on. The request arrives anyway. This reveals a retry that does the work twice.
//   - unnoticed: the masters lose the keys, as after a jump of their clocks. The process still considers its locks valid.
//     This reveals a read without a guard, or code that ignores the guard's refusal.
//
// The other call takes some steps before that step arrives. Then both run to their end. Explore plays each fault at each step, against each
// number of steps of the other call. It also plays these schedules without a fault, under the name overlap. They reveal work outside the
// lock, a wrong lock name, readers that write, or one stored token for several locks or slots.
// If A and B share no lock and Check is nil, Explore also plays each of them against itself.
//
// After a schedule, the state must be one that the calls also leave if they run one after the other. A call that has returned nil must
// count, unless it found the lock taken and changed nothing. A call that has failed may count or not, but must not be half done.
// Otherwise Explore fails the test with the shortest story.
//
// On a busy machine, a timeout in the code under test can break a single play. So Explore replays
// each broken schedule, and passes only if every one then has a right outcome three times.
//
// Explore stops soon after the first broken schedule. It also stops when it has used half of the time until the test's deadline, and
// then passes with a warning that says what it has covered.
//
// Explore also fails the test if it sees no lock, no step or no change, or a write that no fault can
// reach: one outside the steps, or long after its call has returned. It logs its warnings, and how
// many schedules it has played and skipped. Only a fault ends a lease, whatever the TTL is, and a
// minimum hold ends with its release. So a slow machine cannot fail a test.
func Explore(t testing.TB, s Scenario, opts ...redlock.Option) {
	t.Helper()
	if s.A == nil || s.Reset == nil || s.State == nil {
		t.Fatalf("redlocktest: a Scenario needs A, Reset and State")
	}
	opts = append(opts[:len(opts):len(opts)], redlock.WithClock(clock.Runtime()))
	e := newExplorer(s, New(t, opts...), stopTime(t))
	story, err := e.explore()
	for _, warning := range e.warnings {
		t.Logf("redlocktest: warning: %s", warning)
	}
	switch {
	case err != nil && strings.Contains(err.Error(), fmt.Sprintf("%T", new(conn))):
		t.Fatalf("redlocktest: %v\n\n%s", err, rawRemedy)
	case err != nil:
		t.Fatalf("redlocktest: %v", err)
	case story != "":
		t.Errorf("redlocktest: %s", story)
	default:
		t.Logf("redlocktest: no schedule is broken: %s", e.counts())
	}
}
