package gooselock

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"sync"
	"time"
)

// poolTimeout bounds the wait for a connection, from a pool that may be too small to ever have one.
var poolTimeout = 10 * time.Second

const (
	// A higher level would keep a snapshot, for which CREATE INDEX CONCURRENTLY would wait forever.
	begin = "BEGIN ISOLATION LEVEL READ COMMITTED"

	// The server must not end the transaction of a paused process. Not every version has both settings.
	disableTimeouts = `SELECT set_config(name, '0', true) FROM pg_settings
		WHERE name IN ('idle_in_transaction_session_timeout', 'transaction_timeout')`

	// This statement takes no snapshot, and drops the one that the previous statement may have left.
	ping = "SET LOCAL lock_timeout = 0"
)

// holdInTransaction takes the lock in a transaction on a second connection. A pooler lends the process
// behind goose's session to other clients, but it cannot move an open transaction.
func (a advisoryLock) holdInTransaction(ctx context.Context, db *sql.DB) (unlock func() error, err error) {
	restoreLimit := raiseLimit(db)
	second, err := connect(ctx, db)
	if err != nil {
		restoreLimit()
		return nil, err
	}
	release := sync.OnceFunc(func() {
		exec(ended(), second, "ROLLBACK") // if this fails, the lock ends with the connection
		discard(second)
		restoreLimit()
	})
	err = a.await(ctx, func() (bool, error) { return a.tryInTransaction(ctx, second) })
	if err == nil {
		err = a.verify(ctx, release)
	}
	if err != nil {
		release()
		return nil, err
	}
	watching, stop := context.WithCancel(context.Background())
	lost := make(chan error, 1)
	go func() { lost <- a.watch(watching, second) }()
	return func() error {
		defer release()
		stop()
		return <-lost
	}, nil
}

// tryInTransaction begins a transaction, and leaves it open only if it gets the lock. A waiter must not
// keep one transaction, because the holder's CREATE INDEX CONCURRENTLY may wait for its end.
func (a advisoryLock) tryInTransaction(ctx context.Context, second *sql.Conn) (locked bool, err error) {
	for _, statement := range []string{begin, disableTimeouts} {
		if err := exec(ctx, second, statement); err != nil {
			return false, err
		}
	}
	if locked, err = a.call(ctx, second, "pg_try_advisory_xact_lock"); err != nil {
		return false, err
	}
	if !locked {
		return false, exec(ctx, second, "ROLLBACK")
	}
	return true, exec(ctx, second, ping)
}

// verify checks that goose's session can still run a statement, and sees the lock. If the open transaction
// occupies the pooler's only connection to the server, verify ends that transaction with release.
func (a advisoryLock) verify(ctx context.Context, release func()) error {
	timer := time.AfterFunc(poolTimeout, release)
	free, err := a.call(ctx, a.session, "pg_try_advisory_xact_lock")
	switch inTime := timer.Stop(); {
	case !inTime:
		return fmt.Errorf("the pooler has lent no second connection to the server within %v; set its pool size to 2 or more", poolTimeout)
	case free:
		return errors.New("goose's session does not see the advisory lock; pass the database that goose migrates to gooselock.New")
	}
	return err
}

// watch checks the second connection until ctx ends. If the connection is lost, watch ends goose's session,
// and returns the reason. A check has no deadline, because after a pause the driver would close a
// connection that still holds the lock.
func (a advisoryLock) watch(ctx context.Context, second *sql.Conn) error {
	for {
		if err := exec(ctx, second, ping); err != nil {
			endSession(a.session)
			return fmt.Errorf("ended the session, because the connection with the advisory lock was lost: %w", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pollPause):
		}
	}
}

// connect returns the second connection. It fails unless db also has a third one, for which a Go migration
// without a transaction would wait forever. The limit of a pool below db, such as pgxpool, is not visible.
func connect(ctx context.Context, db *sql.DB) (*sql.Conn, error) {
	ctx, stop := withGracePeriod(ctx) // a driver may check an idle connection with a statement
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, poolTimeout)
	defer cancel()
	second, err := db.Conn(ctx)
	if err == nil {
		var third *sql.Conn
		if third, err = db.Conn(ctx); err == nil {
			discard(third)
			return second, nil
		}
		discard(second)
	}
	return nil, fmt.Errorf("behind a pooler or an unknown driver, the pool must allow 3 connections: %w", err)
}

// discard closes a connection, so that it does not take the place of goose's connection in a small pool.
func discard(conn *sql.Conn) {
	conn.Raw(func(any) error { return driver.ErrBadConn })
}

// limits orders the changes to the limit of a pool, which several lockers may share.
var limits sync.Mutex

// raiseLimit makes room in db for the second and the third connection.
func raiseLimit(db *sql.DB) (restore func()) {
	const extra = 2
	add := func(n int) (added bool) {
		limits.Lock()
		defer limits.Unlock()
		limit := db.Stats().MaxOpenConnections
		if added = limit > 0 && limit+n > 0; added { // 0 means no limit
			db.SetMaxOpenConns(limit + n)
		}
		return added
	}
	if !add(extra) {
		return func() {}
	}
	return func() { add(-extra) }
}
