package redlocktest_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sync/errgroup"

	"github.com/quorumlock/quorumlock/internal/testing/verdict"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests cover schedules whose first run is inconclusive, for example because the code under test
// is flaky or changes the state outside its steps. The fixtures are in helpers_test.go.
//
// Explore first runs the calls one after the other, and these serial runs tell it the valid outcomes.
// Then it runs the schedules, each an interleaving with at most one fault, and replays those that look
// broken. The values x and y start at 100. Call A adds 1 and call B adds 2, which is each call's s.amount.

// assertPassesWithWarning checks that Explore has passed, and has logged a matching warning.
func assertPassesWithWarning(t *testing.T, r verdict.Report, warning string) {
	t.Helper()
	assert.Regexp(t, "warning: .*"+warning, r.Log)
	assert.Contains(t, r.Log, "no schedule is broken")
}

// countRuns returns a counter that holds the number of the current run, starting at 1.
func countRuns(s *redlocktest.Scenario) *atomic.Int64 {
	runs := new(atomic.Int64)
	beforeEachRun(s, func() { runs.Add(1) })
	return runs
}

// The state includes a clock that ticks twice during the search. No serial run sees the time
// between these ticks, so many harmless schedules look broken until they are replayed. Their traces
// are shorter than that of the real lost update, but must not hide it.
func TestExploreFindsALostUpdateDespiteAClockInTheState(t *testing.T) {
	const runsPerTick, maxTicks = 50, 2
	call := locked(func(ctx context.Context, s service, _ redlock.Token) error {
		for range 2 {
			if _, err := s.get(ctx, "x", noToken); err != nil {
				return err
			}
		}
		return s.add(ctx, "x", noToken, noToken)
	})
	s := newScenario(call, call)
	state, runs := s.State, countRuns(&s)
	s.State = func() (any, error) {
		values, err := state()
		ticks := min(runs.Load()/runsPerTick, maxTicks)
		return fmt.Sprint(values, " at ", ticks), err
	}

	report := explore(t, s)

	assert.Regexp(t, `(?s)B SET x 102.*A SET x 101`, report.Errors)
	assert.Contains(t, report.Errors, "leave tokens, timestamps")
}

// Check fails in a series of runs, whatever their schedules. Those schedules pass when they are replayed.
func TestExploreOnlyWarnsOfFailuresThatDoNotReproduce(t *testing.T) {
	const goodRuns, flakyRuns = 20, 20
	s := newScenario(guarded(), guarded())
	runs := countRuns(&s)
	s.Check = func(_, _ error) error {
		if n := runs.Load(); goodRuns < n && n <= goodRuns+flakyRuns {
			return errors.New("the machine is busy")
		}
		return nil
	}

	report := explore(t, s)

	assertPassesWithWarning(t, report, fmt.Sprintf("%d schedules broke once", flakyRuns))
}

// After the first failure, the calls hit a cache that Reset does not clear. The replays then take no
// steps, so their success proves nothing.
func TestExploreFailsIfTheReplaysOfABrokenScheduleMissItsFault(t *testing.T) {
	var cached atomic.Bool
	call := func(ctx context.Context, s service) error {
		if cached.Load() {
			return nil
		}
		return guarded()(ctx, s)
	}
	s := newScenario(call, call)
	s.Check = func(errA, _ error) error {
		if errA != nil { // a fault has made A fail
			cached.Store(true)
		}
		return errA
	}

	report := explore(t, s)

	assert.Contains(t, report.Errors, "replays of this schedule were inconclusive")
	assert.Contains(t, report.Errors, "Make Reset restore")
}

// B locks "b" and then "x". A locks "x", and asks for "b" only after a write has timed out. The calls
// then deadlock until a lease expires. Check fails only after such a deadlock, so its error in the
// report proves that Explore has checked that schedule instead of discarding it.
func TestExploreChecksAScheduleInWhichASecondLeaseMustExpire(t *testing.T) {
	writeUnderLock := func(ctx context.Context, s service, name string) error {
		return s.Client.Do(ctx, name, func(ctx context.Context, _ *redlock.Lock) error {
			return s.set(ctx, "y", noToken, 1)
		})
	}
	var deadlocked atomic.Bool
	a := locked(func(ctx context.Context, s service, _ redlock.Token) error {
		if err := s.set(ctx, "y", noToken, 1); !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		for range 20 { // outlasts its turn, so that B can take its lock
			s.get(ctx, "y", noToken)
		}
		err := writeUnderLock(ctx, s, "b")
		deadlocked.Store(ctx.Err() != nil) // A has lost "x" while it waited
		return err
	})
	b := func(ctx context.Context, s service) error {
		return s.Client.Do(ctx, "b", func(ctx context.Context, _ *redlock.Lock) error {
			return writeUnderLock(ctx, s, "x")
		})
	}
	s := newScenario(a, b)
	s.Check = func(_, _ error) error {
		if deadlocked.Swap(false) {
			return errors.New("corrupt data")
		}
		return nil
	}

	report := explore(t, s)

	assert.Contains(t, report.Errors, "Check fails: corrupt data")
	assert.Contains(t, report.Errors, "wait for each other until a lease expires")
}

// A call that fails before its first step never reaches the schedule's fault, so that run tests
// nothing. TestExploreCountsItsSchedules derives the number of schedules.
func TestExploreTriesAgainIfACallMissesItsFault(t *testing.T) {
	const reliableRuns = 12 // enough for the serial runs
	var runs atomic.Int64
	call := func(ctx context.Context, s service) error {
		// Two of every three later runs fail before their first step.
		if n := runs.Load(); n > reliableRuns && n%3 != 0 {
			return errors.New("the machine is busy")
		}
		return unguarded(ctx, s)
	}
	s := newScenario(call, call)
	beforeEachRun(&s, func() { runs.Add(1) })

	report := explore(t, s)

	assert.Regexp(t, `broken schedules: \d+ \(44 run`, report.Errors, "all 22 schedules of each call must run")
}

func TestExploreFailsAChangeOutsideTheSteps(t *testing.T) {
	call := locked(func(ctx context.Context, s service, token redlock.Token) error {
		if err := s.store.do("y", noToken, func() { s.store.values["y"] = 1 }); err != nil { // not a step
			return err
		}
		return s.add(ctx, "x", token, token)
	})

	report := explore(t, newScenario(call, call))

	assert.Regexp(t, `a write was not tested: A changes the state outside any step, before GET x \(.*_test.go`, report.Fatal)
	assert.Contains(t, report.Fatal, "Process.Step")
}

// The state changes between two reads of one goroutine. The cause is the write of another goroutine,
// whose step has not returned yet.
func TestExploreDoesNotMistakeASlowStepForAChangeOutsideTheSteps(t *testing.T) {
	const (
		writeTakesEffect = 10 * time.Second
		secondRead       = 20 * time.Second
		writeReturns     = 30 * time.Second
	)
	call := locked(func(ctx context.Context, s service, token redlock.Token) error {
		var g errgroup.Group
		g.Go(func() error {
			return s.Step(ctx, "SET x", func(context.Context) error {
				time.Sleep(writeTakesEffect)
				err := s.store.do("x", token, func() { s.store.values["x"] = s.amount })
				time.Sleep(writeReturns - writeTakesEffect)
				return err
			})
		})
		g.Go(func() error { // only the timing of these reads matters, not their results
			s.get(ctx, "y", noToken)
			time.Sleep(secondRead)
			s.get(ctx, "y", noToken)
			return nil
		})
		return g.Wait()
	})

	report := explore(t, againstItself(call))

	assertPasses(t, report)
}

// exploreWithLateRequest explores two correct calls that each leave a request behind, which is sent
// only when the next run begins.
func exploreWithLateRequest(t *testing.T, request string) verdict.Report {
	t.Helper()
	finished := make(chan service, 2) // room for A and B
	call := func(ctx context.Context, s service) error {
		finished <- s
		return guarded()(ctx, s)
	}
	s := newScenario(call, call)
	beforeEachRun(&s, func() {
		for len(finished) > 0 {
			previous := <-finished
			// Only the report matters, not the result of the step.
			previous.Step(context.Background(), request, func(context.Context) error { return nil })
		}
	})
	return explore(t, s)
}

func TestExploreFailsAWriteLongAfterItsCall(t *testing.T) {
	report := exploreWithLateRequest(t, "SET y 1")

	assert.Contains(t, report.Fatal, "a write was not tested: a goroutine sent a request long after")
	assert.Contains(t, report.Fatal, "Make the call wait")
}

func TestExploreOnlyWarnsOfAReadLongAfterItsCall(t *testing.T) {
	report := exploreWithLateRequest(t, "GET y")

	assertPassesWithWarning(t, report, "a goroutine sent a request long after")
}

// Only the very first serial run reaches the unguarded update, so every schedule would pass.
func TestExploreFailsCallsThatDoTheirWorkOnlyOnce(t *testing.T) {
	var done atomic.Bool // Reset does not restore it
	call := locked(func(ctx context.Context, s service, _ redlock.Token) error {
		if _, err := s.get(ctx, "x", noToken); err != nil {
			return err
		}
		if alreadyDone := done.Swap(true); alreadyDone {
			return nil
		}
		return s.add(ctx, "x", noToken, noToken)
	})

	report := explore(t, newScenario(call, call))

	assert.Regexp(t, "nothing was tested: .* not in any schedule. Make Reset restore", report.Fatal)
}

// Calls that share no lock never compete, so running them against each other would miss a bug in
// either.
func TestExploreRunsCallsThatShareNoLockAgainstThemselves(t *testing.T) {
	underOwnLock := func(guard bool) section {
		return func(ctx context.Context, s service) error {
			name := s.ownName()
			return s.Client.Do(ctx, name, func(ctx context.Context, l *redlock.Lock) error {
				token := tokenIf(guard, l.Token())
				return s.add(ctx, name, token, token)
			})
		}
	}
	safe, buggy := underOwnLock(withGuard), underOwnLock(withoutGuard)
	readWithoutLock := func(ctx context.Context, s service) error {
		_, err := s.get(ctx, "1", noToken)
		return err
	}

	t.Run("both are safe", func(t *testing.T) {
		report := explore(t, newScenario(safe, safe))

		assertPassesWithWarning(t, report, "A and B never take the same lock")
	})

	t.Run("B is buggy", func(t *testing.T) {
		report := explore(t, newScenario(safe, buggy))

		assert.Contains(t, report.Errors, "ran B against itself")
		assert.Contains(t, report.Errors, "broken schedules")
	})

	t.Run("A is safe and B takes no lock", func(t *testing.T) {
		report := explore(t, newScenario(safe, readWithoutLock))

		assertPassesWithWarning(t, report, "B took no lock")
	})

	t.Run("A is buggy and B takes no lock", func(t *testing.T) {
		report := explore(t, newScenario(buggy, readWithoutLock))

		assert.Contains(t, report.Errors, "ran A against itself")
		assert.Contains(t, report.Errors, "broken schedules")
	})
}

func TestExploreWarnsOfAWriteThatDependsOnTheOtherCall(t *testing.T) {
	withdrawAbove := func(minimum int) section {
		return locked(func(ctx context.Context, s service, token redlock.Token) error {
			balance, err := s.get(ctx, "x", token)
			if err != nil || balance <= minimum {
				return err
			}
			return s.set(ctx, "x", noToken, balance-10)
		})
	}

	afterDeposit := explore(t, newScenario(guarded(), withdrawAbove(100))) // x starts at 100
	fromTheStart := explore(t, newScenario(guarded(), withdrawAbove(0)))

	assertPassesWithWarning(t, afterDeposit, "the step at ")
	assert.Contains(t, fromTheStart.Errors, "broken schedules")
}

func TestExploreWarnsOfADependentWriteThatSharesItsLineWithAnother(t *testing.T) {
	writeInALoop := locked(func(ctx context.Context, s service, token redlock.Token) error {
		balance, err := s.get(ctx, "x", token)
		tokens := []redlock.Token{token}
		if afterDeposit := balance > 100; afterDeposit {
			tokens = append(tokens, noToken)
		}
		for i := 0; i < len(tokens) && err == nil; i++ {
			err = s.set(ctx, "x", tokens[i], balance-10)
		}
		return err
	})

	assertPassesWithWarning(t, explore(t, newScenario(guarded(), writeInALoop)), "the step at ")
}
