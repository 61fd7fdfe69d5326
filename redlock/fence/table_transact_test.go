package fence_test

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"

	"github.com/quorumlock/quorumlock/redlock/fence"
)

func TestTransactSkipsTheWorkIfTheGuardFails(t *testing.T) {
	db := sql.OpenDB(fakeDB(func(string, values) ([]values, error) { return nil, errBroken }))
	defer db.Close()
	err := lockTokens.Transact(fence.WithLock(t.Context(), "a", 0, tokenA), db, func(*sql.Tx) error {
		t.Error("the work has run")
		return nil
	})
	mustBe(t, err, errBroken)
}

func TestTransactReturnsTheErrorOfAContextThatEndsDuringTheWork(t *testing.T) {
	for _, rolledBack := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			db := sql.OpenDB(fakeDB(func(string, values) ([]values, error) { return []values{{"a", int64(tokenA)}}, nil }))
			defer db.Close()
			ctx, cancel := context.WithCancel(fence.WithLock(t.Context(), "a", 0, tokenA))
			defer cancel()
			err := lockTokens.Transact(ctx, db, func(*sql.Tx) error {
				cancel()
				if rolledBack {
					synctest.Wait() // package sql rolls back in a goroutine
				}
				return nil
			})
			mustBe(t, err, context.Canceled)
		})
	}
}
