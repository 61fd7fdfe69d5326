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

// poolTimeout bounds the wait for a connection, since the pool may be too small ever to supply one.
var poolTimeout = 10 * time.Second

const (
	// A stricter isolation level would hold a snapshot, blocking CREATE INDEX CONCURRENTLY forever.
	begin = "BEGIN ISOLATION LEVEL READ COMMITTED"

	// The server must not abort a paused process's transaction. Not every PostgreSQL version has
	// both settings.
	disableTimeouts = `SELECT set_config(name, '0', true) FROM pg_settings
		WHERE name IN ('idle_in_transaction_session_timeout', 'transaction_timeout')`

	// This statement takes no snapshot, and releases any left over from the previous statement.
	ping = "SET LOCAL lock_timeout = 0"
)

// holdInTransaction acquires the lock in a transaction on a second connection. A pooler may
// reassign the backend behind goose's session to other clients, but it cannot move an open
// transaction.
func (a advisoryLock) holdInTransaction(ctx context.Context, db *sql.DB) (unlock func() error, err error) {
	restoreLimit := raiseLimit(db)
	second, err := connect(ctx, db)
	if err != nil {
		restoreLimit()
		return nil, err
	}
	release := sync.OnceFunc(func() {
		exec(cleanupContext(), second, "ROLLBACK") // on failure, discard frees the lock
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

// tryInTransaction begins a transaction and leaves it open only if it acquires the lock. A waiter
// must not keep a transaction open across attempts, because the holder's CREATE INDEX CONCURRENTLY
// may wait for it to finish.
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

// verify checks that goose's session can still run a statement and can see the lock. If the open
// transaction is occupying the pooler's only server connection, verify calls release to roll it
// back.
func (a advisoryLock) verify(ctx context.Context, release func()) error {
	timer := time.AfterFunc(poolTimeout, release)
	// The second connection holds the lock, so this attempt should fail to acquire it.
	free, err := a.call(ctx, a.session, "pg_try_advisory_xact_lock")
	switch inTime := timer.Stop(); {
	case !inTime:
		return fmt.Errorf("the pooler did not provide a second server connection within %v; set its pool size to 2 or more",
			poolTimeout)
	case free:
		return errors.New("goose's session does not see the advisory lock; pass the database that goose migrates to gooselock.New")
	}
	return err
}

// watch pings the second connection until ctx is done. If the connection is lost, watch terminates
// goose's session and returns the cause. The pings have no deadline, because after a pause the
// driver would close a connection that still holds the lock.
func (a advisoryLock) watch(ctx context.Context, second *sql.Conn) error {
	for {
		if err := exec(ctx, second, ping); err != nil {
			endSession(a.session)
			return fmt.Errorf("terminated the session because the connection holding the advisory lock was lost: %w", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pollInterval):
		}
	}
}

// connect returns the second connection. It fails unless db can also supply a third, without which
// a non-transactional Go migration would block forever. The only way to find out is to try, since
// db does not expose the limit of an underlying pool such as pgxpool.
func connect(ctx context.Context, db *sql.DB) (*sql.Conn, error) {
	ctx, stop := withGracePeriod(ctx) // the driver may run a statement to check an idle connection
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

// discard closes conn instead of returning it to the pool, so that it does not displace goose's
// connection in a small pool.
func discard(conn *sql.Conn) {
	conn.Raw(func(any) error { return driver.ErrBadConn })
}

// limitMu serializes changes to connection limits, since several lockers may share a pool.
var limitMu sync.Mutex

// raiseLimit makes room in db for the second and third connections.
func raiseLimit(db *sql.DB) (restore func()) {
	const extra = 2
	add := func(n int) (added bool) {
		limitMu.Lock()
		defer limitMu.Unlock()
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
