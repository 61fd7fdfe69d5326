package fence_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// A recordingDB records the calls of a transaction: begin, guard, work, commit and rollback.
type recordingDB struct {
	fakeDB
	t      *testing.T
	pool   *sql.DB
	ctx    context.Context         // carries the lock "a" with tokenA
	stored redlock.Token           // in the row of that lock
	during map[string]func() error // hooks that run inside the named call, and provide its error

	mu    sync.Mutex
	calls []string
}

// onRecordingDB runs a subtest in virtual time. Each rollback fails, because its error must not
// replace the cause.
func onRecordingDB(t *testing.T, name string, test func(*testing.T, *recordingDB)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			db := &recordingDB{t: t, ctx: fence.WithLock(t.Context(), "a", firstSlot, tokenA), stored: tokenA}
			db.during = map[string]func() error{"rollback": func() error { return connectionFailure }}
			db.fakeDB = func(string, values) ([]values, error) { return []values{{"a", db.stored}}, db.call("guard") }
			db.pool = sql.OpenDB(db)
			defer db.pool.Close()

			test(t, db)
		})
	})
}

func (db *recordingDB) Connect(context.Context) (driver.Conn, error) { return db, nil }
func (db *recordingDB) Begin() (driver.Tx, error)                    { return db, db.call("begin") }
func (db *recordingDB) Commit() error                                { return db.call("commit") }
func (db *recordingDB) Rollback() error                              { return db.call("rollback") }

// call records a call, and runs its hook.
func (db *recordingDB) call(name string) error {
	db.mu.Lock()
	db.calls = append(db.calls, name)
	db.mu.Unlock()
	if f := db.during[name]; f != nil {
		return f()
	}
	return nil
}

// transactExpecting calls Transact and returns its error. Even after a panic, it checks the recorded
// calls against wantCalls, which lists their names in order.
func (db *recordingDB) transactExpecting(wantCalls string) error {
	defer func() {
		synctest.Wait() // after a cancellation, package sql rolls back in a goroutine
		assert.Equal(db.t, wantCalls, strings.Join(db.calls, " "), "calls of the transaction")
	}()
	return lockTokens.Transact(db.ctx, db.pool, func(*sql.Tx) error { return db.call("work") })
}

// expireDuring lets the deadline of the context pass during a call, which then returns err.
func (db *recordingDB) expireDuring(call string, err error) {
	ctx, cancel := context.WithTimeoutCause(db.ctx, time.Second, redlock.ErrLost)
	db.t.Cleanup(cancel)
	db.ctx = ctx
	db.during[call] = func() error {
		time.Sleep(time.Minute)
		return err
	}
}

// cancelDuring cancels the context during a call, which then returns err at once.
func (db *recordingDB) cancelDuring(call string, err error) {
	ctx, cancel := context.WithCancelCause(db.ctx)
	db.ctx = ctx
	db.during[call] = func() error {
		cancel(redlock.ErrLost)
		return err
	}
}

func TestTransactCommitsAfterTheGuardAndTheWork(t *testing.T) {
	onRecordingDB(t, "success", func(t *testing.T, db *recordingDB) {
		assert.NoError(t, db.transactExpecting("begin guard work commit"))
	})
}

func TestTransactSkipsTheWorkIfTheGuardFails(t *testing.T) {
	onRecordingDB(t, "a stale token", func(t *testing.T, db *recordingDB) {
		db.stored = tokenB

		err := db.transactExpecting("begin guard rollback")

		requireStale(t, err, fence.StaleError{Token: tokenA, Seen: tokenB})
		assertUnwrappedStale(t, err)
	})

	onRecordingDB(t, "no lock", func(t *testing.T, db *recordingDB) {
		db.ctx = t.Context()

		require.ErrorIs(t, db.transactExpecting("begin rollback"), fence.ErrNoLock)
	})

	for _, failure := range assortedErrors {
		onRecordingDB(t, failure.Error(), func(t *testing.T, db *recordingDB) {
			db.during["guard"] = func() error { return failure }

			require.ErrorIs(t, db.transactExpecting("begin guard rollback"), failure)
		})
	}
}

func TestTransactStopsAtAnErrorAndReturnsItUnchanged(t *testing.T) {
	for call, calls := range map[string]string{ // the call that fails, and all calls that are made
		"begin":  "begin",
		"work":   "begin guard work rollback",
		"commit": "begin guard work commit",
	} {
		for _, failure := range append([]error{driver.ErrBadConn, fence.ErrStale}, assortedErrors...) {
			if call == "begin" && failure == driver.ErrBadConn { // package sql tries other connections
				continue
			}
			onRecordingDB(t, call+"/"+failure.Error(), func(t *testing.T, db *recordingDB) {
				db.during[call] = func() error { return failure }

				assertSameError(t, failure, db.transactExpecting(calls))
			})
		}
	}
}

func TestTransactRollsBackAndPassesOnAPanic(t *testing.T) {
	onRecordingDB(t, "in the work", func(t *testing.T, db *recordingDB) {
		db.during["work"] = func() error { panic(errFailure) }

		assert.PanicsWithValue(t, errFailure, func() { db.transactExpecting("begin guard work rollback") })
	})
}

func TestTransactRollsBackIfItsContextIsCanceledDuringTheWork(t *testing.T) {
	const calls = "begin guard work rollback"

	onRecordingDB(t, "the work returns at once", func(t *testing.T, db *recordingDB) {
		db.cancelDuring("work", nil)

		assertSameError(t, context.Canceled, db.transactExpecting(calls))
	})

	onRecordingDB(t, "the work returns after the rollback", func(t *testing.T, db *recordingDB) {
		db.expireDuring("work", nil)

		assertSameError(t, context.DeadlineExceeded, db.transactExpecting(calls))
	})

	for _, failure := range assortedErrors {
		onRecordingDB(t, failure.Error(), func(t *testing.T, db *recordingDB) {
			db.cancelDuring("work", failure)

			assertSameError(t, failure, db.transactExpecting(calls))
		})
	}
}

func TestTransactReturnsTheResultOfACommitThatOutlastsItsContext(t *testing.T) {
	for name, result := range map[string]error{
		"committed":               nil,
		"broken":                  errBroken,
		"abandoned by the driver": context.Canceled,
	} {
		onRecordingDB(t, name, func(t *testing.T, db *recordingDB) {
			db.cancelDuring("commit", result)

			assertSameError(t, result, db.transactExpecting("begin guard work commit"))
		})
	}
}

func TestTransactRefusesANilArgument(t *testing.T) {
	ctx := fence.WithLock(t.Context(), "a", firstSlot, tokenA)

	require.ErrorIs(t, lockTokens.Transact(ctx, nil, func(*sql.Tx) error { return nil }), redlock.ErrInvalid)
	require.ErrorIs(t, lockTokens.Transact(ctx, new(sql.DB), nil), redlock.ErrInvalid)
}
