package fence_test

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// The tests on real databases are in internal/suites/sql.

var lockTokens = fence.PostgresTable("lock_tokens")

// A fakePgxTx accepts each token, and records the rows in the order in which they were asked for.
type fakePgxTx struct {
	rows   []string
	tokens map[string]redlock.Token
}

func (tx *fakePgxTx) Commit(context.Context) error { return nil }

func (tx *fakePgxTx) Query(_ context.Context, _ string, args ...any) (*echoedRows, error) {
	for row := range slices.Chunk(args, 2) {
		name := row[0].(string)
		tx.rows, tx.tokens[name] = append(tx.rows, name), row[1].(redlock.Token)
	}
	return &echoedRows{args}, nil
}

// echoedRows has the names and tokens that have not been scanned yet.
type echoedRows struct{ values []any }

func (r *echoedRows) Next() bool { return len(r.values) > 0 }
func (r *echoedRows) Err() error { return nil }
func (r *echoedRows) Close()     {}

func (r *echoedRows) Scan(dest ...any) error {
	*dest[0].(*string), *dest[1].(*any), r.values = r.values[0].(string), r.values[1], r.values[2:]
	return nil
}

// assertGuardedRows checks the rows that a guard takes, and their order. It returns their tokens.
func assertGuardedRows(t *testing.T, ctx context.Context, want string, names ...string) map[string]redlock.Token {
	t.Helper()
	tx := &fakePgxTx{tokens: map[string]redlock.Token{}}
	testenv.NoError(t, fence.GuardPgx(ctx, lockTokens, tx, names...))
	if got := strings.Join(tx.rows, ","); got != want {
		t.Errorf("the guard has taken the rows %q, want %q", got, want)
	}
	return tx.tokens
}

func mustAcquire(t *testing.T, ctx context.Context, client *redlock.Client, name string, opts ...redlock.Option) *redlock.Lock {
	t.Helper()
	l, err := client.Acquire(ctx, name, append(opts, redlock.WithTTL(redlock.MaxTTL))...)
	testenv.NoError(t, err)
	return l
}

func TestTableGuardsAllEnclosingLocksInSortedOrder(t *testing.T) {
	locks := redlocktest.New(t)
	outer := mustAcquire(t, t.Context(), locks.NewClient(), "m")
	all, err := locks.AcquireAll(outer.Context(), []string{"z", "a"}, redlock.WithTTL(redlock.MaxTTL))
	testenv.NoError(t, err)
	inner := mustAcquire(t, all.Context(), locks.Client, "b", redlock.WithShared())
	again := mustAcquire(t, inner.Context(), locks.Client, "a", redlock.WithReentrant())
	ctx := context.WithoutCancel(again.Context())

	tokens := assertGuardedRows(t, ctx, "a,b,m,z")
	for _, l := range []*redlock.Lock{outer, inner, all.Lock("a"), all.Lock("z")} {
		if tokens[l.Name()] != l.Token() {
			t.Errorf("row %s has the token %d, want %d", l.Name(), tokens[l.Name()], l.Token())
		}
	}
	assertGuardedRows(t, ctx, "b,z", "z", "b", "z")
	assertGuardedRows(t, outer.Context(), "m")
}

func TestTableUsesTheTokenOfALockThatWasAcquiredAgain(t *testing.T) {
	locks := redlocktest.New(t)
	lost := mustAcquire(t, t.Context(), locks.Client, "a")
	locks.Expire("a")
	current := mustAcquire(t, context.WithoutCancel(lost.Context()), locks.Client, "a")
	if got := assertGuardedRows(t, current.Context(), "a")["a"]; got != current.Token() {
		t.Errorf("got the token %d, want %d", got, current.Token())
	}
}

func TestTableHasARowForEachSlot(t *testing.T) {
	locks := redlocktest.New(t)
	for range 2 {
		l := mustAcquire(t, t.Context(), locks.Client, "export", redlock.WithSlots(2))
		assertGuardedRows(t, l.Context(), []string{"export", "{export}:slot:1"}[l.Slot()], "export")
	}
}

// Users have stored these names, so the expectations must never change.
func TestTableKeepsTheNamesOfItsRows(t *testing.T) {
	locks := redlocktest.New(t)
	for name, row := range map[string]string{
		"Größe 1 ":               "Größe 1 ",
		strings.Repeat("a", 255): strings.Repeat("a", 255),
		strings.Repeat("a", 256): "sha256:02d7160d77e18c6447be80c2e355c7ed4388545271702c50253b0914c65ce5fe",
		"a\x00":                  "sha256:ffe9aaeaa2a2d5048174df0b80599ef0197ec024c4b051bc9860cff58ef7f9f3",
		"a\xff":                  "sha256:8dd06b5ab6b594257e41b7d8dd440a4062eddc67fdab5c13b4dc300176896f6e",
		"sha256:":                "sha256:9fd714ce6f63c3b320c944b70e80a5d105fd2f3e2d30ae2fa81370e223f50d07",
	} {
		assertGuardedRows(t, mustAcquire(t, t.Context(), locks.Client, name).Context(), row)
	}
}

func TestTableRefusesInvalidArgumentsBeforeSendingAStatement(t *testing.T) {
	locked := mustAcquire(t, t.Context(), redlocktest.New(t).Client, "a").Context()
	var tx *sql.Tx // nil, so that a statement would panic
	type pgxPool struct{ fence.PgxTx[*echoedRows] }
	for _, test := range []struct {
		err  error
		want string
	}{
		{lockTokens.Guard(t.Context(), tx), "carries no lock"},
		{lockTokens.Guard(locked, tx, "a", "b"), `does not carry the lock "b"`},
		{lockTokens.Guard(fence.WithLock(locked, "", 0, 33), tx), "empty name"},
		{lockTokens.Guard(fence.WithLock(locked, "b", 0, 0), tx), "0 is not a fencing token"},
		{lockTokens.Guard(fence.WithLock(locked, "b", 0, -1), tx, "b"), `(lock "b")`},
		{lockTokens.Guard(fence.WithLock(locked, "b", 0, 1<<53), tx), "is not a fencing token"},
		{lockTokens.Guard(fence.WithLock(locked, "b", -1, 33), tx), "cannot have slot -1"},
		{lockTokens.Guard(fence.WithLock(locked, "b", redlock.MaxSlots, 33), tx), "cannot have slot 256"},
		{lockTokens.Guard(locked, new(sql.DB)), "*sql.DB is not a transaction"},
		{lockTokens.Guard(locked, new(sql.Conn)), "*sql.Conn is not a transaction"},
		{lockTokens.Guard(locked, nil), "is not a transaction"},
		{fence.GuardPgx(locked, lockTokens, pgxPool{}), "is not a transaction"},
		{fence.Table{}.Guard(locked, tx), "needs a name"},
		{fence.MySQLTable("").Guard(locked, tx), "needs a name"},
	} {
		if !errors.Is(test.err, redlock.ErrInvalid) || !strings.Contains(test.err.Error(), test.want) {
			t.Errorf("got %v, want ErrInvalid with %q", test.err, test.want)
		}
		if want := strings.Contains(test.want, "carries no") || strings.Contains(test.want, "not carry"); errors.Is(test.err, fence.ErrNoLock) != want {
			t.Errorf("%v: matches ErrNoLock: %v, want %v", test.err, !want, want)
		}
	}
}

func TestWithLockUsesTheSameRowAsTheAcquiredLock(t *testing.T) {
	locks := redlocktest.New(t)
	outer := mustAcquire(t, t.Context(), locks.Client, "m")
	for range 2 {
		l := mustAcquire(t, t.Context(), locks.Client, "export", redlock.WithSlots(2))
		ctx := fence.WithLock(outer.Context(), l.Name(), l.Slot(), l.Token())
		row := []string{"export", "{export}:slot:1"}[l.Slot()]
		if got := assertGuardedRows(t, ctx, row, "export")[row]; got != l.Token() {
			t.Errorf("row %s has the token %d, want %d", row, got, l.Token())
		}
	}
	inner := mustAcquire(t, fence.WithLock(outer.Context(), "z", 0, 33), locks.Client, "a")
	assertGuardedRows(t, inner.Context(), "a,m,z")
	if got := assertGuardedRows(t, fence.WithLock(inner.Context(), "z", 0, 34), "a,m,z")["z"]; got != 34 {
		t.Errorf("got the token %d, want the inner one", got)
	}
}

func TestWithLockDoesNotLetItsCallerReenter(t *testing.T) {
	locks := redlocktest.New(t)
	l := mustAcquire(t, t.Context(), locks.Client, "a")
	_, err := locks.TryAcquire(fence.WithLock(t.Context(), "a", 0, l.Token()), "a", redlock.WithReentrant())
	testenv.ErrorIs(t, err, redlock.ErrHeld)
}
