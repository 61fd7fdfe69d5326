package redlocktest_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumlock/quorumlock/internal/testenv/verdict"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func assertPassesWithWarning(t *testing.T, r verdict.Report, warning string) {
	t.Helper()
	assertMatches(t, r.Log, "warning: .*"+warning, "no schedule is broken")
}

// countRuns returns the number of the current play, from 1.
func countRuns(s *redlocktest.Scenario) *atomic.Int64 {
	reset, plays := s.Reset, new(atomic.Int64)
	s.Reset = func() error { plays.Add(1); return reset() }
	return plays
}

// The clock ticks after 50 and 100 plays. No serial order has the time between these ticks, so many
// harmless schedules look broken until they are replayed. They are shorter than the lost updates.
func TestExploreFindsALostUpdateDespiteAClockInTheState(t *testing.T) {
	call := locked(func(ctx context.Context, s service, _ redlock.Token) error {
		for range 2 {
			if _, err := s.get(ctx, "x", noToken); err != nil {
				return err
			}
		}
		return s.add(ctx, "x", noToken, noToken)
	})
	s, _ := scenario(call, call)
	state, plays := s.State, countRuns(&s)
	s.State = func() (any, error) {
		values, err := state()
		return fmt.Sprint(values, " at ", min(plays.Load()/50, 2)), err
	}
	assertMatches(t, explore(t, s).Errors, `(?s)B SET x 102.*A SET x 101`, "leave tokens, timestamps")
}

func TestExploreClearsEachOfManySchedulesThatBrokeOnce(t *testing.T) {
	s, _ := scenario(guarded(), guarded())
	plays := countRuns(&s)
	s.Check = func(_, _ error) error {
		if n := plays.Load(); n > 20 && n <= 40 {
			return errors.New("the machine is busy")
		}
		return nil
	}
	assertPassesWithWarning(t, explore(t, s), "20 schedules broke once")
}

func TestExploreFailsIfTheReplaysOfABrokenScheduleMissItsFault(t *testing.T) {
	var cached atomic.Bool
	call := func(ctx context.Context, s service) error {
		if cached.Load() {
			return nil
		}
		return guarded()(ctx, s)
	}
	s, _ := scenario(call, call)
	s.Check = func(a, b error) error {
		cached.Store(cached.Load() || a != nil)
		return a
	}
	assertMatches(t, explore(t, s).Errors, "replays could not clear this schedule", "Make Reset restore")
}

func TestExploreChecksAScheduleInWhichASecondLeaseMustExpire(t *testing.T) {
	// After a timeout, A keeps its lock and asks for that of B. Only then can the calls deadlock.
	nested := func(ctx context.Context, s service, name string) error {
		return s.Client.Do(ctx, name, func(ctx context.Context, _ *redlock.Lock) error { return s.set(ctx, "y", noToken, 1) })
	}
	var deadlocked atomic.Bool
	a := locked(func(ctx context.Context, s service, _ redlock.Token) error {
		if err := s.set(ctx, "y", noToken, 1); !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		for range 20 { // outlasts its turn, so that B can take its lock
			s.get(ctx, "y", noToken)
		}
		err := nested(ctx, s, "b")
		deadlocked.Store(ctx.Err() != nil)
		return err
	})
	b := func(ctx context.Context, s service) error {
		return s.Client.Do(ctx, "b", func(ctx context.Context, _ *redlock.Lock) error { return nested(ctx, s, "x") })
	}
	s, _ := scenario(a, b)
	s.Check = func(_, _ error) error {
		if deadlocked.Swap(false) {
			return errors.New("damage")
		}
		return nil
	}
	assertMatches(t, explore(t, s).Errors, "Check fails: damage", "wait for each other until a lease expires")
}

func TestExploreTriesAgainIfACallMissesItsFault(t *testing.T) {
	var plays *atomic.Int64
	call := func(ctx context.Context, s service) error {
		if n := plays.Load(); n > 12 && n%3 != 0 { // after the serial orders
			return errors.New("the machine is busy")
		}
		return unguarded(ctx, s)
	}
	s, _ := scenario(call, call)
	plays = countRuns(&s)
	assertMatches(t, explore(t, s).Errors, `broken schedules: \d+ \(44 run`)
}

func TestExploreFailsAChangeOutsideTheSteps(t *testing.T) {
	call := locked(func(ctx context.Context, s service, token redlock.Token) error {
		s.store.do("y", noToken, func() { s.store.values["y"] = 1 })
		return s.add(ctx, "x", token, token)
	})
	s, _ := scenario(call, call)
	assertMatches(t, explore(t, s).Fatal, `a write was not tested: A changes the state outside any step, before GET x \(.*_test.go`, "Process.Step")
}

func TestExploreDoesNotMistakeASlowStepForAChangeOutsideTheSteps(t *testing.T) {
	// The write takes effect between two reads of another goroutine, and its reply comes after both.
	call := locked(func(ctx context.Context, s service, token redlock.Token) error {
		var g errgroup.Group
		g.Go(func() error {
			return s.Step(ctx, "SET x", func(context.Context) error {
				time.Sleep(10 * time.Second)
				defer time.Sleep(20 * time.Second)
				return s.store.do("x", token, func() { s.store.values["x"] = s.n })
			})
		})
		g.Go(func() error {
			s.get(ctx, "y", noToken)
			time.Sleep(20 * time.Second)
			s.get(ctx, "y", noToken)
			return nil
		})
		return g.Wait()
	})
	s, _ := scenario(call, call)
	s.B = nil
	assertPasses(t, explore(t, s))
}

func TestExploreFailsAWriteLongAfterItsCall(t *testing.T) {
	// The goroutine of each call sends its request when the next play begins.
	after := func(request string) verdict.Report {
		waiting := make(chan func(), 2)
		call := func(ctx context.Context, s service) error {
			waiting <- func() { s.Step(context.Background(), request, func(context.Context) error { return nil }) }
			return guarded()(ctx, s)
		}
		s, _ := scenario(call, call)
		reset := s.Reset
		s.Reset = func() error {
			for len(waiting) > 0 {
				(<-waiting)()
			}
			return reset()
		}
		return explore(t, s)
	}
	assertMatches(t, after("SET y 1").Fatal, "a write was not tested: a goroutine sent a request long after", "Make the call wait")
	assertPassesWithWarning(t, after("GET y"), "a goroutine sent a request long after")
}

func TestExploreFailsCallsThatDoTheirWorkOnlyOnce(t *testing.T) {
	var done atomic.Bool // Reset does not restore it
	call := locked(func(ctx context.Context, s service, _ redlock.Token) error {
		if _, err := s.get(ctx, "x", noToken); err != nil || done.Swap(true) {
			return err
		}
		return s.add(ctx, "x", noToken, noToken)
	})
	s, _ := scenario(call, call)
	assertMatches(t, explore(t, s).Fatal, "nothing was tested: .* not in any schedule. Make Reset restore")
}

func TestExploreRunsCallsThatShareNoLockAgainstThemselves(t *testing.T) {
	own := func(guard bool) section {
		return func(ctx context.Context, s service) error {
			name := fmt.Sprint(s.n)
			return s.Client.Do(ctx, name, func(ctx context.Context, l *redlock.Lock) error {
				token := map[bool]redlock.Token{true: l.Token()}[guard]
				return s.add(ctx, name, token, token)
			})
		}
	}
	read := func(ctx context.Context, s service) error { _, err := s.get(ctx, "1", noToken); return err }

	s, _ := scenario(own(true), own(true))
	assertPassesWithWarning(t, explore(t, s), "A and B never take the same lock")
	s, _ = scenario(own(true), own(false))
	assertMatches(t, explore(t, s).Errors, "ran B against itself", "broken schedules")
	s, _ = scenario(own(true), read)
	assertPassesWithWarning(t, explore(t, s), "B took no lock")
	s, _ = scenario(own(false), read)
	assertMatches(t, explore(t, s).Errors, "ran A against itself", "broken schedules")
}
