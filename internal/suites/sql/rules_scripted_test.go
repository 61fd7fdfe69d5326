package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// This file has the variants for rules_test.go that run with one fixed timing, because Explore cannot
// expose their bugs. Each returns an error if its bug occurs.
//
// To fix the timing without goroutines, a variant calls the rival from inside the first holder's callback,
// which pauses that holder until the rival returns. withItem acquires
// "lock:item:" + item and runs a guarded transaction; addInWithItem uses it to add 1 to the stock of "mug".

// These are the arguments for the methods that implement both the wrong and the right code for a rule.
const (
	breakRule  = false
	followRule = true
)

// start returns a service that adds 1 to the stock, and its in-memory masters. It appends parameter to
// the service's DSN.
func (b testbed) start(parameter string) (context.Context, service, *redlocktest.Locks) {
	locks := redlocktest.New(b.T, redlock.WithTTL(time.Hour))
	return testenv.Bounded(b), b.newService(locks.Client, b.openWith(parameter)), locks
}

// connect returns a client of one Redis, whose keys a test can delete without the client noticing.
func (b testbed) connect(ctx context.Context, master *miniredis.Miniredis) *redlock.Client {
	locks, err := redlock.Connect(ctx, []string{"redis://" + master.Addr()},
		redlock.WithTTL(time.Hour), redlock.WithMasterTimeout(time.Minute))
	require.NoError(b, err)
	b.Cleanup(func() { locks.Close() })
	return locks
}

// checkNoUpdateLost returns an error unless some call has succeeded, and the stock has risen by 1 for
// each such call.
func (b testbed) checkNoUpdateLost(results ...error) error {
	succeeded := 0
	for _, err := range results {
		if err == nil {
			succeeded++
		}
	}

	n, err := service{}.read(b.Context(), b.open())
	require.NoError(b, err)
	added := n - initialStock
	if succeeded == 0 || added != succeeded {
		return fmt.Errorf("%d calls returned nil, and the stock rose by %d: %v", succeeded, added, results)
	}
	return nil
}

// moveWhileLocking moves the stock to another shelf, and so to another lock, just after a caller
// has read the shelf. Row 2 has the shelf.
//
// The caller then holds the old shelf's lock and a rival holds the new one's, so neither waits for the
// other. Unless the caller checks the shelf again, it overwrites the rival's update.
func (b testbed) moveWhileLocking(checkAgain bool) error {
	const newShelf = "7"
	const readShelf = `SELECT n FROM stock WHERE id = 2`
	ctx, s, _ := b.start(defaultSettings)
	var oldShelf string
	require.NoError(b, s.db.QueryRowContext(ctx, readShelf).Scan(&oldShelf))

	bothShelves := []string{"lock:item:" + oldShelf, "lock:item:" + newShelf}
	err := s.tokens.Do(ctx, s.locks, s.db, bothShelves, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `UPDATE stock SET n = `+newShelf+` WHERE id = 2`)
		return err
	})
	require.NoError(b, err, "moving the stock to the new shelf")

	var rivalErr error
	err = withItem(ctx, s.locks, s.db, oldShelf, func(lockCtx context.Context, tx *sql.Tx) error {
		var current string
		require.NoError(b, tx.QueryRowContext(lockCtx, readShelf).Scan(&current))
		n, err := s.read(lockCtx, tx)
		require.NoError(b, err)
		rivalErr = withItem(ctx, s.locks, s.db, newShelf, s.add)
		if checkAgain && current != oldShelf {
			return errors.New("the stock has moved")
		}
		return s.write(lockCtx, tx, n+1)
	})

	return b.checkNoUpdateLost(err, rivalErr)
}

// addWithTwoSpellings runs a request for row "01" between the read and the write of one for row "1".
// Both IDs select the same row, but unless they are normalized, they give different lock names.
func (b testbed) addWithTwoSpellings(normalize bool) error {
	ctx, s, _ := b.start(defaultSettings)
	add := func(id string, afterRead func()) error {
		if normalize {
			number, err := strconv.Atoi(id)
			require.NoError(b, err)
			id = strconv.Itoa(number)
		}
		return s.locks.Do(ctx, "lock:item:"+id, func(ctx context.Context, _ *redlock.Lock) error {
			return s.tokens.Transact(ctx, s.db, func(ctx context.Context, tx *sql.Tx) error {
				var n int
				require.NoError(b, tx.QueryRowContext(ctx, s.sql(`SELECT n FROM stock WHERE id = $1`), id).Scan(&n))
				afterRead()
				return s.write(ctx, tx, n+1)
			})
		}, redlock.WithMaxWait(0))
	}

	var rivalErr error
	err := add("1", func() { rivalErr = add("01", func() {}) })

	return b.checkNoUpdateLost(err, rivalErr)
}

// readFromReplica uses an old snapshot as a replica that lags. The second call does not see the first
// call's write there, and overwrites it.
func (b testbed) readFromReplica() error {
	ctx, s, _ := b.start(defaultSettings)
	replica, err := s.db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true})
	require.NoError(b, err)
	defer replica.Rollback()

	add := func(ctx context.Context, tx *sql.Tx) error {
		n, err := s.read(ctx, replica)
		require.NoError(b, err)
		return s.write(ctx, tx, n+1)
	}

	firstErr := withItem(ctx, s.locks, s.db, "mug", add)
	secondErr := withItem(ctx, s.locks, s.db, "mug", add)

	return b.checkNoUpdateLost(firstErr, secondErr)
}

// workAfterRequest runs the background work of a request after the next request has used the same lock.
// A context from WithoutCancel still carries the mug's lock, whose token is stale by then, so the guard
// refuses even work on another item.
func (b testbed) workAfterRequest(dropLocks bool) error {
	ctx, s, _ := b.start(defaultSettings)
	var background context.Context
	err := withItem(ctx, s.locks, s.db, "mug", func(ctx context.Context, _ *sql.Tx) error {
		if background = context.WithoutCancel(ctx); dropLocks {
			background = redlock.WithoutLocks(background)
		}
		return nil
	})
	require.NoError(b, err)

	require.NoError(b, s.addInWithItem(ctx))
	return withItem(background, s.locks, s.db, "box", noStatements)
}

// pauseWithoutIdleTimeout blocks the next holder, which needs a lock timeout so that the test ends.
func (b testbed) pauseWithoutIdleTimeout() error {
	return b.pauseInTransaction(defaultSettings, b.lockTimeout)
}

// pauseWithIdleTimeout lets the server abort the paused transaction, which unblocks the next holder.
func (b testbed) pauseWithIdleTimeout() error {
	return b.pauseInTransaction(b.idleTimeout, defaultSettings)
}

// pauseInTransaction pauses a holder in its transaction until the next holder has returned.
func (b testbed) pauseInTransaction(holderParameter, nextParameter string) error {
	ctx, next, locks := b.start(nextParameter)
	l, err := locks.NewClient().Acquire(ctx, "lock:item:mug")
	require.NoError(b, err)

	var nextErr error
	frozen := context.WithoutCancel(l.Context()) // a paused process does not react to its context
	pausedErr := b.tokens.Transact(frozen, b.openWith(holderParameter), func(context.Context, *sql.Tx) error {
		locks.Expire("lock:item:mug")
		nextErr = next.addInWithItem(ctx)
		return nil
	})

	return errors.Join(nextErr, b.checkNoUpdateLost(pausedErr, nextErr))
}

// expireAfter runs step between a holder's read and its write. After the step, the lease expires,
// and the next holder tries to add to the stock.
//
// If the transaction is still open, the next holder times out on the token's row, and nothing is lost. If
// the step has ended the transaction, two more holders commit, and the late write overwrites their updates.
func (b testbed) expireAfter(step func(*sql.Tx) error) error {
	ctx, s, locks := b.start(b.lockTimeout)
	l, err := locks.NewClient().Acquire(ctx, "lock:item:mug")
	require.NoError(b, err)

	var results []error
	frozen := context.WithoutCancel(l.Context()) // a paused process does not react to its context
	pausedErr := b.tokens.Transact(frozen, b.open(), func(_ context.Context, tx *sql.Tx) error {
		n, err := s.read(ctx, tx)
		require.NoError(b, err)
		stepErr := step(tx)
		locks.Expire("lock:item:mug")
		if results = append(results, s.addInWithItem(ctx)); results[0] == nil {
			results = append(results, s.addInWithItem(ctx))
		}
		if stepErr != nil {
			return stepErr
		}
		return s.write(ctx, tx, n+1)
	})

	return b.checkNoUpdateLost(append(results, pausedErr)...)
}

// expireAfterStatements returns a function that runs the statements as the step of expireAfter.
func expireAfterStatements(statements ...string) func(testbed) error {
	return func(b testbed) error {
		return b.expireAfter(func(tx *sql.Tx) error {
			mustExec(b, tx, statements...)
			return nil
		})
	}
}

// deadlock makes tx the victim of a deadlock on MariaDB, and returns its error.
func (b testbed) deadlock(tx *sql.Tx) error {
	const lockJob = `SELECT id FROM job WHERE id = 1 FOR UPDATE`
	_, err := tx.Exec(lockJob)
	require.NoError(b, err)

	rival, err := b.open().Begin()
	require.NoError(b, err)
	defer rival.Rollback()
	for id := range 100 { // InnoDB rolls back the smaller transaction
		_, err := rival.Exec(`INSERT INTO request VALUES (?)`, id)
		require.NoError(b, err)
	}

	// The rival waits for tx's job, while tx waits for a request that the rival has inserted.
	rivalResult := make(chan error)
	go func() {
		_, err := rival.Exec(lockJob)
		rivalResult <- err
	}()
	_, err = tx.Exec(`DELETE FROM request WHERE id = 1`)

	require.NoError(b, <-rivalResult)
	require.ErrorContains(b, err, "Deadlock")
	return err
}

// ignoreDeadlock continues after the server has rolled the transaction back.
func (b testbed) ignoreDeadlock(tx *sql.Tx) error {
	_ = b.deadlock(tx)
	return nil
}

// withSnapshots returns the testbed with MariaDB's default since 11.6.2, which detects write conflicts.
func (b testbed) withSnapshots() testbed {
	b.dsn = strings.Replace(b.dsn, "innodb_snapshot_isolation=OFF", "innodb_snapshot_isolation=ON", 1)
	return b
}

const finishJob = `UPDATE job SET done = true WHERE id = 1`

// conflict updates a row that a rival has changed since tx's first read, and returns MariaDB's error.
func (b testbed) conflict(tx *sql.Tx) error {
	mustExec(b, b.open(), finishJob)
	_, err := tx.Exec(finishJob)
	require.ErrorIs(b, err, &mysql.MySQLError{Number: 1020})
	return err
}

// repeatConflict repeats the statement, although the server has rolled the transaction back.
func (b testbed) repeatConflict(tx *sql.Tx) error {
	_ = b.conflict(tx)
	_, err := tx.Exec(finishJob)
	return err
}

// A leadFunc is leadWorkers, which the guide recommends for parallel workers, or leadWithLeaderCtx.
type leadFunc func(ctx context.Context, locks *redlock.Client, runWorkers func(context.Context) error) error

// leadWithLeaderCtx gives the workers the leader's own context, which carries the leader's lock.
func leadWithLeaderCtx(ctx context.Context, locks *redlock.Client, runWorkers func(context.Context) error) error {
	return locks.Lead(ctx, "lock:scheduler", func(leaderCtx context.Context, _ *redlock.Lock) error {
		return runWorkers(leaderCtx)
	})
}

// overlapWorkers runs one worker while another, for a different item, has its transaction open.
// If their context carries the leader's lock, both guards need that lock's row, and the second times out.
func (b testbed) overlapWorkers(lead leadFunc) error {
	ctx, s, _ := b.start(b.lockTimeout)
	return lead(ctx, s.locks, func(ctx context.Context) error {
		return withItem(ctx, s.locks, s.db, "cup", func(context.Context, *sql.Tx) error {
			return s.addInWithItem(ctx)
		})
	})
}

// deposeLeader lets a new leader add to the stock between the old leader's read and its write. It
// also requires that the old leader's workers are canceled.
//
// The old leader acquires the mug's lock again for its write, so that token is current. The guard can
// refuse the write only if the context also carries the leader's lock.
func (b testbed) deposeLeader(lead leadFunc) error {
	ctx, s, locks := b.start(defaultSettings)
	oneTerm, stop := context.WithCancel(ctx)
	defer stop()

	var deposedErr, successorErr error
	err := lead(oneTerm, locks.NewClient(), func(workerCtx context.Context) error {
		defer stop()
		var n int
		read := func(ctx context.Context, tx *sql.Tx) (err error) {
			n, err = s.read(ctx, tx)
			return err
		}
		require.NoError(b, withItem(workerCtx, s.locks, s.db, "mug", read))

		locks.Expire("lock:scheduler")
		<-workerCtx.Done()
		require.NoError(b, ctx.Err(), "losing the lock should cancel the workers before the test times out")

		successorErr = lead(ctx, s.locks, s.addInWithItem)
		unaware := context.WithoutCancel(workerCtx) // as a leader that has not noticed its loss
		deposedErr = withItem(unaware, s.locks, s.db, "mug", func(ctx context.Context, tx *sql.Tx) error {
			return s.write(ctx, tx, n+1)
		})
		return nil
	})

	require.ErrorIs(b, err, context.Canceled)
	return b.checkNoUpdateLost(deposedErr, successorErr)
}

// deposeLeaderUnnoticed deletes the leader's key, and lets a successor commit before the leader's
// own transaction.
//
// Lead returns the guard's ErrStale, so the process never leads again unless it calls Lead once more.
func (b testbed) deposeLeaderUnnoticed(leadAgain bool) error {
	ctx, master := testenv.Bounded(b), miniredis.RunT(b)
	s := b.newService(b.connect(ctx, master), b.open())

	var successorErr error
	err := leadWithLeaderCtx(ctx, s.locks, func(leaderCtx context.Context) error {
		master.Del("lock:scheduler")
		successorErr = leadWithLeaderCtx(ctx, b.connect(ctx, master), s.addInWithItem)
		return s.addInWithItem(leaderCtx)
	})

	if leadAgain && errors.Is(err, fence.ErrStale) {
		err = leadWithLeaderCtx(ctx, s.locks, s.addInWithItem)
	}
	if err != nil {
		return fmt.Errorf("the process has left the election: %w", err)
	}
	return b.checkNoUpdateLost(successorErr, err)
}

// assignJobTwice lets a deposed leader and its successor each give the same job to a worker. The
// workers claim the job with the guide's UPDATE, which changes no row if the job is done. A worker that
// ignores the row count runs the job again.
func (b testbed) assignJobTwice(checkRows bool) error {
	const jobID = 1
	claim := readGuide(b.T).Code("UPDATE job ")
	ctx, s, locks := b.start(defaultSettings)
	worker := func(ctx context.Context) error {
		return withItem(ctx, s.locks, s.db, "mug", func(ctx context.Context, tx *sql.Tx) error {
			result, err := tx.ExecContext(ctx, s.sql(claim), jobID)
			require.NoError(b, err)
			claimed, err := result.RowsAffected()
			require.NoError(b, err)
			if checkRows && claimed == 0 {
				return nil
			}
			return s.add(ctx, tx)
		})
	}

	oneTerm, stop := context.WithCancel(ctx)
	defer stop()
	err := leadWorkers(oneTerm, locks.NewClient(), func(workerCtx context.Context) error {
		defer stop()
		locks.Expire("lock:scheduler")
		<-workerCtx.Done()
		require.NoError(b, leadWorkers(ctx, s.locks, worker))
		require.NoError(b, worker(context.WithoutCancel(workerCtx))) // as a leader that has not noticed its loss
		return nil
	})

	require.ErrorIs(b, err, context.Canceled)
	n, err := s.read(ctx, s.db)
	require.NoError(b, err)
	if runs := n - initialStock; runs != 1 {
		return fmt.Errorf("the job ran %d times", runs)
	}
	return nil
}

// invalidateCache deletes a key on the lock's Redis in the middle of the work.
// If that key is the lock name, the lock becomes free, and a second client acquires it.
func (b testbed) invalidateCache(key string) error {
	ctx, cache := testenv.Bounded(b), miniredis.RunT(b)

	return withItem(ctx, b.connect(ctx, cache), b.open(), "mug", func(context.Context, *sql.Tx) error {
		cache.Del(key)
		_, err := b.connect(ctx, cache).TryAcquire(ctx, "lock:item:mug")
		if err == nil {
			return errors.New("the lock has two holders")
		}
		require.ErrorIs(b, err, redlock.ErrHeld)
		return nil
	})
}
