package redlocktest_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// ifHeld is a guarded job that calls f instead if its lock is taken.
func ifHeld(f section) section {
	return func(ctx context.Context, s service) error {
		if err := guarded(redlock.WithMaxWait(0))(ctx, s); !errors.Is(err, redlock.ErrHeld) {
			return err
		}
		return f(ctx, s)
	}
}

func TestExploreLetsASkippedJobTakeStepsThatChangeNothing(t *testing.T) {
	job := ifHeld(func(ctx context.Context, s service) error {
		for _, what := range []string{"-- name: LastRun :one\nSELECT runs", "SET x = 1", "INSERT INTO log", "look at the job"} {
			s.BeforeStep(ctx, what)
			if err := s.Step(ctx, what, func(context.Context) error { return nil }); err != nil {
				return err
			}
		}
		return nil
	})
	s, _ := scenario(job, job)
	s.B = nil
	assertPasses(t, explore(t, s))
}

func TestExploreCountsASkippedJobWhoseSelectWrites(t *testing.T) {
	job := ifHeld(func(ctx context.Context, s service) error {
		return s.Step(ctx, "SELECT add_one()", func(context.Context) error {
			return s.store.do("x", noToken, func() { s.store.values["x"]++ })
		})
	})
	s, _ := scenario(job, job)
	s.B = nil
	assertMatches(t, explore(t, s).Errors, "the lock is taken", `SELECT add_one\(\)`, `Replay: "overlap`)
}

func TestExploreNeverAttributesAChangeToARead(t *testing.T) {
	const (
		fails  = "nothing was tested: no step changes the state"
		warns  = `^redlocktest: warning: A changes the state outside any step, unless .* writes.*\n.*no schedule is broken`
		passes = "^redlocktest: no schedule is broken"
	)
	for text, want := range map[string]string{
		"-- name: Update :one\nSELECT n FROM stock":                       fails,
		"/* it's an update; */ # insert\n\t(select 1) UNION (VALUES (2))": fails,
		"WITH s AS (SELECT count(*) FROM stock) SELECT * FROM s":          fails,
		`SELECT "update" FROM t WHERE a = '; delete' FOR UPDATE;`:         fails,
		"SELECT sell($1)": warns,
		"SAVEPOINT a; SET LOCAL lock_timeout = 1; PRAGMA optimize": warns,
		"GET stock": warns,
		"WITH s AS (UPDATE stock SET n = 1 RETURNING n) SELECT 1": passes,
		"SELECT '--'; CALL sell()":                                passes,
		"SELECT n INTO backup FROM stock":                         passes,
		"/* select */ SET stock 1":                                passes,
		"commit":                                                  passes,
	} {
		t.Run(strings.Join(strings.Fields(text), " "), func(t *testing.T) {
			call := locked(func(ctx context.Context, s service, _ redlock.Token) error {
				s.BeforeStep(ctx, text)
				return s.store.do("x", noToken, func() { s.store.values["x"]++ })
			})
			s, _ := scenario(call, call)
			s.B = nil
			assertMatches(t, explore(t, s).String(), want)
		})
	}
}

func TestExploreFindsAnUnwrappedReadBeforeTheLock(t *testing.T) {
	call := func(ctx context.Context, s service) error {
		var cached int
		if err := s.store.do("x", noToken, func() { cached = s.store.values["x"] }); err != nil {
			return err
		}
		return locked(func(ctx context.Context, s service, token redlock.Token) error {
			if _, err := s.get(ctx, "x", token); err != nil {
				return err
			}
			return s.set(ctx, "x", token, cached+1)
		})(ctx, s)
	}
	s, _ := scenario(call, call)
	s.B = nil
	assertMatches(t, explore(t, s).Errors, `(?s)SET x 101.*SET x 101`, `Replay: "overlap`)
}

func TestExploreDoesNotFailASkippedJobBecauseStateWasSlowOnce(t *testing.T) {
	var skipped atomic.Bool
	job := ifHeld(func(ctx context.Context, s service) error {
		skipped.Store(true)
		return s.Step(ctx, "INSERT INTO log", func(context.Context) error { return nil })
	})
	s, _ := scenario(job, job)
	s.B = nil
	state, wasSlow := s.State, new(atomic.Bool)
	s.State = func() (any, error) {
		if skipped.Load() && !wasSlow.Swap(true) {
			time.Sleep(time.Minute)
		}
		return state()
	}
	assertMatches(t, explore(t, s).Log, "broke once, but not in", "no schedule is broken")
}
