package fence_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestGuardsFindEachKindOfLockAfterBind(t *testing.T) {
	for kind, option := range map[string]redlock.Option{
		"exclusive": redlock.WithExclusive(), "slot": redlock.WithSlots(2), "shared": redlock.WithShared(),
	} {
		t.Run(kind, func(t *testing.T) {
			locks := redlocktest.New(t, option, redlock.WithTTL(redlock.MaxTTL))
			if kind == "slot" {
				mustAcquire(t, t.Context(), locks.Client, "alone") // so that the next holder has slot 1
			}
			l := mustAcquire(t, t.Context(), locks.Client, "alone")
			ctx, cancel := l.Bind(t.Context())
			defer cancel()
			assertGuardsFind(t, ctx, l, kind == "shared")

			set, err := locks.AcquireAll(t.Context(), []string{"member"})
			must(t, err)
			ctx, cancel = set.Bind(t.Context())
			defer cancel()
			assertGuardsFind(t, ctx, set.Lock("member"), kind == "shared")
		})
	}
}

// assertGuardsFind tries each guard that reads a lock from its context.
func assertGuardsFind(t *testing.T, ctx context.Context, l *redlock.Lock, reads bool) {
	t.Helper()
	row := transport.SlotKey(l.Name(), l.Slot())
	if got := assertGuardedRows(t, ctx, row)[row]; got != l.Token() {
		t.Errorf("the table gets the token %d, want %d", got, l.Token())
	}

	req := newRequest().WithContext(ctx)
	fence.SetHeader(req, l.Token())
	if marked := req.Header.Get("Fencing-Token-Shared") != ""; marked != reads {
		t.Errorf("the request is marked as a reader's: %t", marked)
	}

	statement := lockStock(l.Token())
	if reads {
		statement = selectStock("token, n", l.Token())
	}
	get := func(tx *sql.Tx) error { return sqlStock.Get(ctx, tx, "k", l.Token(), new(string)) }
	onSQLite := failingWith(readOnlyIs(""), errors.New("no such function"))
	must(t, runScript(t, get, onSQLite, statement))
}
