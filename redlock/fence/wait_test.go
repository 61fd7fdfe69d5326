package fence_test

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests cover the cause in the error of a guard that has timed out. They run in virtual time.

// A oneRowDB is a PostgreSQL in which all guards need the same row.
type oneRowDB struct {
	fakeDB
	row chan struct{} // has an element while the row is locked
	own bool          // this connection has locked it
}

func (db oneRowDB) Connect(context.Context) (driver.Conn, error) { return &db, nil }
func (db *oneRowDB) Begin() (driver.Tx, error)                   { return db, nil }
func (db *oneRowDB) Commit() error                               { return db.Rollback() }

func (db *oneRowDB) Rollback() error {
	if db.own {
		db.own = false
		<-db.row
	}
	return nil
}

func (db *oneRowDB) QueryContext(ctx context.Context, statement string, named []driver.NamedValue) (driver.Rows, error) {
	if !db.own {
		select {
		case db.row <- struct{}{}:
			db.own = true
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	var args values
	for _, arg := range named {
		args = append(args, arg.Value)
	}
	answer := acceptEveryToken
	if strings.HasSuffix(statement, "RETURNING name, token, holder") { // from Guard
		answer = func(string, values) ([]values, error) { return []values{args}, nil }
	}
	return fakeStatement{answer, statement}.Query(args)
}

// A waitCase has the context of a job's lock, and a database with one row.
type waitCase struct {
	*testing.T
	locks *redlock.Client
	job   context.Context
	db    *sql.DB
	row   chan struct{}
}

func onOneRow(t *testing.T, name string, test func(waitCase)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := waitCase{T: t, locks: redlocktest.New(t).Client, row: make(chan struct{}, 1)}
			c.job = mustAcquire(t, t.Context(), c.locks, "job", redlock.WithTTL(time.Hour)).Context()
			c.db = sql.OpenDB(oneRowDB{row: c.row})
			defer c.db.Close()
			test(c)
		})
	})
}

// guard begins a transaction, and guards it within a second.
func (c waitCase) guard() (*sql.Tx, error) {
	tx, err := c.db.Begin()
	require.NoError(c, err)
	c.Cleanup(func() { tx.Rollback() })
	ctx, cancel := context.WithTimeout(c.job, time.Second)
	defer cancel()
	return tx, lockTokens.Guard(ctx, tx)
}

func (c waitCase) assertBlamesSiblings(err error) {
	c.Helper()
	require.Error(c, err)
	assert.Regexp(c, `the lock "job" run one at a time.*redlock.WithoutLocks`, err.Error())
	assert.NotContains(c, err.Error(), "paused")
}

// Each worker needs 3 s of its 10 s lease. The fourth begins too late, and the others never.
func TestDoNamesWithoutLocksForEachWorkerThatTimesOutBehindItsSiblings(t *testing.T) {
	for name, connections := range map[string]int{"waiting for the row": 0, "waiting for the pool": 2} {
		onOneRow(t, name, func(c waitCase) {
			c.db.SetMaxOpenConns(connections)
			results := make(chan error, 8)
			var workers sync.WaitGroup
			for account := range strings.SplitSeq("abcdefgh", "") {
				workers.Go(func() {
					results <- lockTokens.Do(c.job, c.locks, c.db, []string{account}, func(context.Context, *sql.Tx) error {
						time.Sleep(3 * time.Second)
						return nil
					})
				})
			}
			workers.Wait()
			close(results)

			failures := 0
			for err := range results {
				if err != nil {
					failures++
					c.assertBlamesSiblings(err)
				}
			}
			assert.Equal(c, 5, failures)
		})
	}
}

func TestGuardNamesWithoutLocksBehindASibling(t *testing.T) {
	onOneRow(t, "that has called Guard", func(c waitCase) {
		_, err := c.guard()
		require.NoError(c, err)

		_, err = c.guard()

		assert.Regexp(c, "WithoutLocks; or else .* end its database session", err, "the sibling may have ended unseen")
	})

	onOneRow(t, "in Transact", func(c waitCase) {
		require.NoError(c, lockTokens.Transact(c.job, c.db, func(context.Context, *sql.Tx) error {
			_, err := c.guard()
			c.assertBlamesSiblings(err)
			return nil
		}))
	})
}

func TestTransactNamesACauseAfterATimeoutOfTheServer(t *testing.T) {
	for _, timeout := range []error{
		stateError("55P03"), stateError("57014"), errors.New("database is locked"),
		errors.New("Error 1205 (HY000): Lock wait timeout exceeded"), errors.New("Error 1969 (70100): Query execution was interrupted"),
	} {
		onRecordingDB(t, timeout.Error(), func(t *testing.T, db *recordingDB) {
			db.during["guard"] = func() error {
				time.Sleep(time.Second)
				return timeout
			}

			assert.ErrorContains(t, db.transactExpecting("begin guard rollback"), "the call was waiting for the database")
		})
	}
}

func TestDoBlamesAPausedHolderIfNoSiblingIsOpen(t *testing.T) {
	onOneRow(t, "after a transaction of the job", func(c waitCase) {
		require.NoError(c, lockTokens.Transact(c.job, c.db, noWork))
		c.row <- struct{}{} // another process locks the row

		err := lockTokens.Do(c.job, c.locks, c.db, []string{"a"}, noWork)

		require.ErrorContains(c, err, "end its database session")
		assert.NotContains(c, err.Error(), "WithoutLocks")
	})

	onOneRow(t, "after a Guard whose end it has not seen", func(c waitCase) {
		tx, err := c.guard()
		require.NoError(c, errors.Join(err, tx.Commit()))
		c.row <- struct{}{}

		err = lockTokens.Do(c.job, c.locks, c.db, []string{"a"}, noWork)

		assert.Regexp(c, "WithoutLocks; or else .* end its database session", err)
	})
}

func TestRowGuardDoesNotBlameAPausedHolderForAFullPool(t *testing.T) {
	onOneRow(t, "Set", func(c waitCase) {
		c.db.SetMaxOpenConns(1)
		busy, err := c.db.Conn(c.Context())
		require.NoError(c, err)
		defer busy.Close()
		ctx, cancel := context.WithTimeout(c.Context(), time.Second)
		defer cancel()

		err = sqlStock.Set(ctx, c.db, "a", ourToken, 1)

		require.ErrorContains(c, err, "all connections of the pool are in use")
		assert.NotContains(c, err.Error(), "paused")
	})
}

func TestGuardLogsOnceThatItHasWaitedForAWholeTTL(t *testing.T) {
	var log bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	waitFor := func(c waitCase, ctx context.Context, d time.Duration) (lines int) {
		log.Reset()
		ctx, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		require.ErrorIs(c, fence.PostgresTable("t").Transact(ctx, c.db, func(context.Context, *sql.Tx) error { return nil }), context.DeadlineExceeded)
		time.Sleep(time.Minute)
		return strings.Count(log.String(), "a guard is still waiting for the database")
	}
	extended := func(c waitCase) context.Context {
		l, err := c.locks.Acquire(c.Context(), "billing", redlock.WithTTL(5*time.Second), redlock.WithAutoExtend(time.Hour))
		require.NoError(c, err)
		return l.Context()
	}

	onOneRow(t, "for a row", func(c waitCase) {
		ctx := extended(c)
		c.row <- struct{}{}

		assert.Zero(c, waitFor(c, ctx, 4*time.Second))
		assert.Equal(c, 1, waitFor(c, ctx, time.Minute))
		assert.Regexp(c, `name=billing .* waited=5s cause=".*paused`, log.String())
		assert.Zero(c, waitFor(c, ctx, time.Minute), "under the same grant")

		<-c.row
		require.NoError(c, lockTokens.Transact(ctx, c.db, func(context.Context, *sql.Tx) error { return nil }))
		c.row <- struct{}{}
		assert.Equal(c, 1, waitFor(c, ctx, time.Minute), "after a guard has got through")
	})
	onOneRow(t, "for a connection", func(c waitCase) {
		c.db.SetMaxOpenConns(1)
		conn, err := c.db.Conn(c.Context())
		require.NoError(c, err)
		defer conn.Close()

		assert.Equal(c, 1, waitFor(c, extended(c), time.Minute))
		assert.Contains(c, log.String(), "the pool may be full")
	})
}
