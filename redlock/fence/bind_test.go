package fence_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// Guards read a lock's slot and kind from the context, so a context from Bind must carry the lock.
func TestGuardsFindEachKindOfLockAfterBind(t *testing.T) {
	tests := []struct {
		name       string
		option     redlock.Option
		secondSlot bool // another holder takes the first slot
		shared     bool
	}{
		{name: "exclusive", option: redlock.WithExclusive()},
		{name: "slot", option: redlock.WithSlots(2), secondSlot: true},
		{name: "shared", option: redlock.WithShared(), shared: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			locks := redlocktest.New(t, tt.option, redlock.WithTTL(redlock.MaxTTL))
			if tt.secondSlot {
				mustAcquire(t, t.Context(), locks.Client, "alone") // occupies slot 0
			}

			// A single lock.
			l := mustAcquire(t, t.Context(), locks.Client, "alone")
			ctx, cancel := l.Bind(t.Context())
			defer cancel()
			assertGuardsFind(t, ctx, l, tt.shared)

			// A member of a set of locks.
			set, err := locks.AcquireAll(t.Context(), []string{"member"})
			require.NoError(t, err)
			ctx, cancel = set.Bind(t.Context())
			defer cancel()
			assertGuardsFind(t, ctx, set.Lock("member"), tt.shared)
		})
	}
}

// assertGuardsFind checks that each guard that reads a lock from its context finds l in ctx.
func assertGuardsFind(t *testing.T, ctx context.Context, l *redlock.Lock, shared bool) {
	t.Helper()

	// A token table uses the row of the lock's slot.
	row := transport.SlotKey(l.Name(), l.Slot())
	tx := mustGuard(t, ctx)
	assert.Equal(t, []string{row}, tx.rows, "rows that the guard locked")
	assert.Equal(t, l.Token(), tx.tokens[row], "token sent to the token table")

	// An HTTP request has a header that says whether the lock is shared.
	req := newRequest().WithContext(ctx)
	fence.SetHeader(req, l.Token())
	marked := req.Header.Get("Fencing-Token-Shared") != ""
	assert.Equal(t, shared, marked, "whether the request is marked as a reader's")

	// On SQLite, only the context tells SQL.Get whether the lock is shared, in which case a SELECT
	// replaces the UPDATE that locks the row.
	statement := claimStock(l)
	if shared {
		statement = selectStock("token, n", l.Token())
	}
	get := func(tx *sql.Tx) error { return sqlStock.Get(ctx, tx, "k", l.Token(), new(string)) }
	// runScript fails the test if Get sends any other statement.
	require.NoError(t, runScript(t, get, readOnlyUnknown, statement))
}
