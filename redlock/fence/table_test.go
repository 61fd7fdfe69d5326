package fence_test

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A Table stores the largest token of each lock in a row, and finds the locks in its context. These
// tests check which rows it uses. The tests on real databases are in internal/suites/sql.

var lockTokens = fence.PostgresTable("lock_tokens")

// firstSlot is the slot to pass to WithLock for a lock that has only one.
const firstSlot = 0

// Transactions that locked their rows in different orders could deadlock.
func TestTableGuardsAllEnclosingLocksInSortedOrder(t *testing.T) {
	locks := redlocktest.New(t)
	// Each lock is acquired in the context of the previous one: m, then z and a, then b, then a again.
	outer := mustAcquire(t, t.Context(), locks.NewClient(), "m")
	all, err := locks.AcquireAll(outer.Context(), []string{"z", "a"}, redlock.WithTTL(redlock.MaxTTL))
	require.NoError(t, err)
	inner := mustAcquire(t, all.Context(), locks.Client, "b", redlock.WithShared())
	again := mustAcquire(t, inner.Context(), locks.Client, "a", redlock.WithReentrant())
	ctx := context.WithoutCancel(again.Context())

	tx := mustGuard(t, ctx)
	assert.Equal(t, []string{"a", "b", "m", "z"}, tx.rows)
	for _, l := range []*redlock.Lock{outer, inner, all.Lock("a"), all.Lock("z")} {
		assert.Equal(t, l.Token(), tx.tokens[l.Name()], "token of row %s", l.Name())
	}

	named := mustGuard(t, ctx, "z", "b", "z")
	assert.Equal(t, []string{"b", "z"}, named.rows, "named locks are sorted too, and guarded only once")

	// An outer context does not carry the inner locks.
	tx = mustGuard(t, outer.Context())
	assert.Equal(t, []string{"m"}, tx.rows)
}

func TestTableUsesTheNewTokenForAReacquiredLock(t *testing.T) {
	locks := redlocktest.New(t)
	lost := mustAcquire(t, t.Context(), locks.Client, "a")
	locks.Expire("a")
	current := mustAcquire(t, context.WithoutCancel(lost.Context()), locks.Client, "a")

	tx := mustGuard(t, current.Context())

	assert.Equal(t, []string{"a"}, tx.rows)
	assert.Equal(t, current.Token(), tx.tokens["a"])
}

// exportRows has the row name for each of the two slots of the lock "export".
var exportRows = []string{"export", "{export}:slot:1"}

func TestTableHasARowForEachSlot(t *testing.T) {
	locks := redlocktest.New(t)

	for range 2 { // the first lock stays held, so the second gets the other slot
		l := mustAcquire(t, t.Context(), locks.Client, "export", redlock.WithSlots(2))

		tx := mustGuard(t, l.Context(), "export")

		assert.Equal(t, []string{exportRows[l.Slot()]}, tx.rows)
	}
}

// Users have stored these names, so the expectations must never change.
func TestTableRowNamesAreStable(t *testing.T) {
	tests := []struct {
		name    string
		lock    string
		wantRow string
	}{
		{name: "text is kept exactly", lock: "Größe 1 ", wantRow: "Größe 1 "},
		{name: "the longest name that fits", lock: strings.Repeat("a", 255), wantRow: strings.Repeat("a", 255)},
		{
			name:    "one byte too long",
			lock:    strings.Repeat("a", 256),
			wantRow: "sha256:02d7160d77e18c6447be80c2e355c7ed4388545271702c50253b0914c65ce5fe",
		},
		{
			name:    "NUL byte",
			lock:    "a\x00",
			wantRow: "sha256:ffe9aaeaa2a2d5048174df0b80599ef0197ec024c4b051bc9860cff58ef7f9f3",
		},
		{
			name:    "invalid UTF-8",
			lock:    "a\xff",
			wantRow: "sha256:8dd06b5ab6b594257e41b7d8dd440a4062eddc67fdab5c13b4dc300176896f6e",
		},
		{
			name:    "looks like a hash",
			lock:    "sha256:",
			wantRow: "sha256:9fd714ce6f63c3b320c944b70e80a5d105fd2f3e2d30ae2fa81370e223f50d07",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := mustAcquire(t, t.Context(), redlocktest.New(t).Client, tt.lock)

			tx := mustGuard(t, l.Context())

			assert.Equal(t, []string{tt.wantRow}, tx.rows)
		})
	}
}

func TestTableRefusesInvalidArgumentsBeforeSendingAStatement(t *testing.T) {
	locked := mustAcquire(t, t.Context(), redlocktest.New(t).Client, "a").Context()
	var tx *sql.Tx                                  // nil, so that a statement would panic
	type pgxPool struct{ fence.PgxTx[*echoedRows] } // like a pool, it has no Commit method
	guardWith := func(name string, slot int, token redlock.Token, names ...string) error {
		return lockTokens.Guard(fence.WithLock(locked, name, slot, token), tx, names...)
	}

	tests := []struct {
		name       string
		guard      func() error
		want       string
		wantNoLock bool // the error also matches ErrNoLock
	}{
		{
			name:       "no lock",
			guard:      func() error { return lockTokens.Guard(t.Context(), tx) },
			want:       "carries no lock",
			wantNoLock: true,
		},
		{
			name:       "named lock is missing",
			guard:      func() error { return lockTokens.Guard(locked, tx, "a", "b") },
			want:       `does not carry the lock "b"`,
			wantNoLock: true,
		},

		{
			name:  "empty lock name",
			guard: func() error { return guardWith("", firstSlot, ourToken) },
			want:  "empty name",
		},
		{
			name:  "zero token",
			guard: func() error { return guardWith("b", firstSlot, 0) },
			want:  "0 is not a fencing token",
		},
		{
			name:  "negative token",
			guard: func() error { return guardWith("b", firstSlot, -1, "b") },
			want:  `(lock "b")`,
		},
		{
			name:  "token too large",
			guard: func() error { return guardWith("b", firstSlot, maxToken+1) },
			want:  "is not a fencing token",
		},
		{
			name:  "negative slot",
			guard: func() error { return guardWith("b", -1, ourToken) },
			want:  "cannot have slot -1",
		},
		{
			name:  "slot too large",
			guard: func() error { return guardWith("b", redlock.MaxSlots, ourToken) },
			want:  "cannot have slot 256",
		},

		{
			name:  "pool",
			guard: func() error { return lockTokens.Guard(locked, new(sql.DB)) },
			want:  "*sql.DB is not a transaction",
		},
		{
			name:  "connection",
			guard: func() error { return lockTokens.Guard(locked, new(sql.Conn)) },
			want:  "*sql.Conn is not a transaction",
		},
		{
			name:  "nil transaction",
			guard: func() error { return lockTokens.Guard(locked, nil) },
			want:  "is not a transaction",
		},
		{
			name:  "pgx pool",
			guard: func() error { return fence.GuardPgx(locked, lockTokens, pgxPool{}) },
			want:  "is not a transaction",
		},

		{
			name:  "zero Table",
			guard: func() error { return fence.Table{}.Guard(locked, tx) },
			want:  "needs a name",
		},
		{
			name:  "empty table name",
			guard: func() error { return fence.MySQLTable("").Guard(locked, tx) },
			want:  "needs a name",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			err := tt.guard()

			assert.ErrorIs(t, err, redlock.ErrInvalid)
			assert.ErrorContains(t, err, tt.want)
			assert.Equal(t, tt.wantNoLock, errors.Is(err, fence.ErrNoLock), "whether %q matches ErrNoLock", err)
		})
	}
}

func TestWithLockUsesTheSameRowAsTheAcquiredLock(t *testing.T) {
	locks := redlocktest.New(t)
	outer := mustAcquire(t, t.Context(), locks.Client, "m")

	for range 2 { // the first lock stays held, so the second gets the other slot
		l := mustAcquire(t, t.Context(), locks.Client, "export", redlock.WithSlots(2))
		ctx := fence.WithLock(outer.Context(), l.Name(), l.Slot(), l.Token())

		tx := mustGuard(t, ctx, "export")

		row := exportRows[l.Slot()]
		assert.Equal(t, []string{row}, tx.rows)
		assert.Equal(t, l.Token(), tx.tokens[row], "token of row %s", row)
	}
}

func TestWithLockNestsWithAcquiredLocks(t *testing.T) {
	locks := redlocktest.New(t)
	outer := mustAcquire(t, t.Context(), locks.Client, "m")

	inner := mustAcquire(t, fence.WithLock(outer.Context(), "z", firstSlot, ourToken), locks.Client, "a")
	tx := mustGuard(t, inner.Context())
	assert.Equal(t, []string{"a", "m", "z"}, tx.rows)

	tx = mustGuard(t, fence.WithLock(inner.Context(), "z", firstSlot, laterToken))
	assert.Equal(t, []string{"a", "m", "z"}, tx.rows)
	assert.Equal(t, redlock.Token(laterToken), tx.tokens["z"], "the innermost token wins")
}

func TestWithLockDoesNotLetItsCallerReenter(t *testing.T) {
	locks := redlocktest.New(t)
	l := mustAcquire(t, t.Context(), locks.Client, "a")

	_, err := locks.TryAcquire(fence.WithLock(t.Context(), "a", firstSlot, l.Token()), "a", redlock.WithReentrant())

	require.ErrorIs(t, err, redlock.ErrHeld)
}

// A fakePgxTx accepts each token, and records the rows in the order in which they were asked for.
type fakePgxTx struct {
	rows    []string
	tokens  map[string]redlock.Token
	holders []any // in the order of rows
}

func (tx *fakePgxTx) Commit(context.Context) error { return nil }

func (tx *fakePgxTx) Query(_ context.Context, _ string, args ...any) (*echoedRows, error) {
	for row := range slices.Chunk(args, 3) { // a name, a token and a holder
		name := row[0].(string)
		tx.rows, tx.holders = append(tx.rows, name), append(tx.holders, row[2])
		tx.tokens[name] = row[1].(redlock.Token)
	}
	return &echoedRows{args}, nil
}

// echoedRows has the rows that have not been scanned yet.
type echoedRows struct{ values []any }

func (r *echoedRows) Next() bool { return len(r.values) > 0 }
func (r *echoedRows) Err() error { return nil }
func (r *echoedRows) Close()     {}

func (r *echoedRows) Scan(dest ...any) error {
	*dest[0].(*string) = r.values[0].(string)
	*dest[1].(*any) = r.values[1]
	holder := r.values[2]
	r.values = r.values[3:]
	return dest[2].(sql.Scanner).Scan(holder)
}

// mustGuard guards the named locks, or all locks in ctx if there are no names, in a new transaction.
func mustGuard(t *testing.T, ctx context.Context, names ...string) *fakePgxTx {
	t.Helper()
	tx := &fakePgxTx{tokens: map[string]redlock.Token{}}
	require.NoError(t, fence.GuardPgx(ctx, lockTokens, tx, names...))
	return tx
}

// mustAcquire acquires a lock that does not expire during the test.
func mustAcquire(
	t *testing.T, ctx context.Context, client *redlock.Client, name string, opts ...redlock.Option,
) *redlock.Lock {
	t.Helper()
	l, err := client.Acquire(ctx, name, append(opts, redlock.WithTTL(redlock.MaxTTL))...)
	require.NoError(t, err)
	return l
}
