package redlocktest_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock"
)

// These tests check how Explore decides whether a step changes the state. A skipped job is a call that
// finds its lock taken and returns nil, which Explore allows only if the call changes nothing. A step
// is a request that Explore can see; a direct call of s.store goes unseen. The value x starts
// at 100, and a schedule named "overlap..." runs both calls at once without a fault.

// ifHeld returns a guarded job that calls f instead if another client holds its lock.
func ifHeld(f section) section {
	return func(ctx context.Context, s service) error {
		if err := guarded(redlock.WithMaxWait(0))(ctx, s); !errors.Is(err, redlock.ErrHeld) {
			return err
		}
		return f(ctx, s)
	}
}

// A job that finds its lock taken may still send requests, for example to log that. Some of these
// look like writes, but none changes the state.
func TestExploreLetsASkippedJobTakeStepsThatChangeNothing(t *testing.T) {
	steps := []string{"-- name: LastRun :one\nSELECT runs", "SET x = 1", "INSERT INTO log", "look at the job"}
	job := ifHeld(func(ctx context.Context, s service) error {
		for _, what := range steps {
			s.BeforeStep(ctx, what)
			if err := s.Step(ctx, what, func(context.Context) error { return nil }); err != nil {
				return err
			}
		}
		return nil
	})

	report := explore(t, againstItself(job))

	assertPasses(t, report)
}

// The step looks like a read, but Explore compares the state before and after it, and fails the job.
func TestExploreCountsASkippedJobWhoseSelectWrites(t *testing.T) {
	job := ifHeld(func(ctx context.Context, s service) error {
		return s.Step(ctx, "SELECT add_one()", func(context.Context) error {
			return s.store.increment("x")
		})
	})

	report := explore(t, againstItself(job))

	assert.Contains(t, report.Errors, "the lock is taken")
	assert.Contains(t, report.Errors, "SELECT add_one()")
	assert.Contains(t, report.Errors, `Replay: "overlap`)
}

// The call announces one statement, and then changes the state. Explore must accept that if the
// statement writes, warn if it might write, and fail if it only reads.
func TestExploreNeverAttributesAChangeToARead(t *testing.T) {
	const (
		fails  = "nothing was tested: no step changes the state"
		warns  = `^redlocktest: warning: A changes the state outside any step, unless .* writes.*\n.*no schedule is broken`
		passes = "^redlocktest: no schedule is broken"
	)
	tests := []struct {
		name      string
		statement string
		want      string
	}{
		{name: "keyword in a comment", statement: "-- name: Update :one\nSELECT n FROM stock", want: fails},
		{
			name:      "union after comments",
			statement: "/* it's an update; */ # insert\n\t(select 1) UNION (VALUES (2))",
			want:      fails,
		},
		{name: "CTE that reads", statement: "WITH s AS (SELECT count(*) FROM stock) SELECT * FROM s", want: fails},
		{name: "quoted keywords", statement: `SELECT "update" FROM t WHERE a = '; delete' FOR UPDATE;`, want: fails},

		{name: "function call", statement: "SELECT sell($1)", want: warns},
		{name: "session statements", statement: "SAVEPOINT a; SET LOCAL lock_timeout = 1; PRAGMA optimize", want: warns},
		{name: "Redis GET", statement: "GET stock", want: warns},

		{name: "CTE that writes", statement: "WITH s AS (UPDATE stock SET n = 1 RETURNING n) SELECT 1", want: passes},
		{name: "CALL after quoted dashes", statement: "SELECT '--'; CALL sell()", want: passes},
		{name: "SELECT INTO", statement: "SELECT n INTO backup FROM stock", want: passes},
		{name: "Redis SET", statement: "/* select */ SET stock 1", want: passes},
		{name: "COMMIT", statement: "commit", want: passes},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			call := locked(func(ctx context.Context, s service, _ redlock.Token) error {
				s.BeforeStep(ctx, tt.statement)
				return s.store.increment("x")
			})

			report := explore(t, againstItself(call))

			assert.Regexp(t, tt.want, report.String())
		})
	}
}

// The first read is not a step, so Explore cannot see it. Both calls can read 100 and then write 101.
func TestExploreFindsAnUnwrappedReadBeforeTheLock(t *testing.T) {
	call := func(ctx context.Context, s service) error {
		var cached int
		if err := s.store.do("x", noToken, func() { cached = s.store.values["x"] }); err != nil {
			return err
		}
		return s.Client.Do(ctx, "x", func(ctx context.Context, l *redlock.Lock) error {
			if _, err := s.get(ctx, "x", l.Token()); err != nil {
				return err
			}
			return s.set(ctx, "x", l.Token(), cached+1)
		})
	}

	report := explore(t, againstItself(call))

	assert.Regexp(t, `(?s)SET x 101.*SET x 101`, report.Errors)
	assert.Contains(t, report.Errors, `Replay: "overlap`)
}

// If State is too slow, Explore judges a step by its text, and so takes this harmless INSERT for a
// write. The schedule looks broken, but passes when Explore replays it and State answers in time.
func TestExploreDoesNotFailASkippedJobBecauseStateWasSlowOnce(t *testing.T) {
	var skipped atomic.Bool
	job := ifHeld(func(ctx context.Context, s service) error {
		skipped.Store(true)
		return s.Step(ctx, "INSERT INTO log", func(context.Context) error { return nil })
	})
	s := againstItself(job)
	state := s.State
	var wasSlow atomic.Bool
	s.State = func() (any, error) {
		if skipped.Load() && !wasSlow.Swap(true) { // only the first call after a skipped job
			time.Sleep(time.Minute) // in virtual time; Explore waits only 2 s for State
		}
		return state()
	}

	report := explore(t, s)

	assert.Contains(t, report.Log, "broke once, but then passed")
	assert.Contains(t, report.Log, "no schedule is broken")
}
