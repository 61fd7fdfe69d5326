package gooselock

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

const (
	pollPause = 100 * time.Millisecond // between two attempts to lock, or two checks of a connection
	warnPause = time.Minute            // between two warnings of a waiter

	// keyClass is the first half of each key: "gose" in ASCII. Keys must never change, because
	// processes of different releases must exclude each other.
	keyClass = 0x676f7365
)

// An advisoryLock is the lock in the database that belongs to a lease.
type advisoryLock struct {
	lease   *redlock.Lock
	session *sql.Conn // on which goose migrates
}

// key returns the second half of the key for the name of a lock.
func key(name string) uint32 { return crc32.ChecksumIEEE([]byte(name)) >> 1 }

// call calls one of PostgreSQL's functions for advisory locks, and returns its result.
func (a advisoryLock) call(ctx context.Context, conn *sql.Conn, function string) (ok bool, err error) {
	err = query(ctx, conn, fmt.Sprintf("SELECT %s(%d, %d)", function, keyClass, key(a.lease.Name())), &ok)
	return ok, err
}

// holdInSession takes the lock in goose's session, which must be direct. The session can then commit only
// while it has the lock.
func (a advisoryLock) holdInSession(ctx context.Context) (unlock func() error, err error) {
	locked := false
	unlock = func() error {
		held, err := a.call(ended(), a.session, "pg_advisory_unlock")
		if err != nil {
			endSession(a.session) // or the pool could keep a connection that has the lock
		} else if !held {
			err = errors.New("a migration has released the advisory lock")
		}
		return err
	}
	err = a.await(ctx, func() (_ bool, err error) {
		locked, err = a.call(ctx, a.session, "pg_try_advisory_lock")
		return locked, err
	})
	if err != nil && locked {
		unlock()
	}
	return unlock, err
}

// await calls try until it gets the lock. It fails if the lease has ended by then.
//
// It polls, because CREATE INDEX CONCURRENTLY in the holder's migration would wait for a statement that
// waits for the lock.
func (a advisoryLock) await(ctx context.Context, try func() (locked bool, err error)) error {
	var warned time.Time
	for {
		locked, err := try()
		if err != nil {
			return err
		}
		if err := a.lease.Err(); err != nil || locked {
			return err
		}
		if time.Since(warned) >= warnPause {
			warned = time.Now()
			a.warn(ctx)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("an earlier holder still has the advisory lock: %w", ctx.Err())
		case <-time.After(pollPause):
		}
	}
}

// warn logs which process of the server has the lock.
func (a advisoryLock) warn(ctx context.Context) {
	var pid int64
	err := query(ctx, a.session, fmt.Sprintf(`SELECT pid FROM pg_locks JOIN pg_database d ON d.oid = database
		WHERE datname = current_database() AND locktype = 'advisory' AND granted
		AND classid = %d AND objid = %d AND objsubid = 2`, keyClass, key(a.lease.Name())), &pid)
	if !errors.Is(err, sql.ErrNoRows) { // otherwise the lock has just become free
		slog.Warn("gooselock: waiting for a process that has lost its lease, but still has the lock in the database; if it is paused, resume or end it",
			"name", a.lease.Name(), "backend_pid", pid)
	}
}
