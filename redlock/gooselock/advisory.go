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
	pollInterval = 100 * time.Millisecond // interval between lock attempts or connection checks
	warnInterval = time.Minute            // interval between warnings while waiting

	// keyClass is the first half of every advisory lock key: "gose" in ASCII. Keys must never
	// change, because processes running different releases must exclude each other.
	keyClass = 0x676f7365
)

// An advisoryLock is the PostgreSQL advisory lock that backs up a lease.
type advisoryLock struct {
	lease   *redlock.Lock
	session *sql.Conn // the connection on which goose runs migrations
}

// key returns the second half of the advisory lock key for a lock name. The shift keeps it within
// PostgreSQL's signed 32-bit integer.
func key(name string) uint32 { return crc32.ChecksumIEEE([]byte(name)) >> 1 }

// call invokes the named PostgreSQL advisory lock function and returns its result.
func (a advisoryLock) call(ctx context.Context, conn *sql.Conn, function string) (ok bool, err error) {
	err = query(ctx, conn, fmt.Sprintf("SELECT %s(%d, %d)", function, keyClass, key(a.lease.Name())), &ok)
	return ok, err
}

// holdInSession acquires the lock in goose's own session, which must be a direct connection. The
// session can then commit only while it holds the lock.
func (a advisoryLock) holdInSession(ctx context.Context) (unlock func() error, err error) {
	locked := false
	unlock = func() error {
		held, err := a.call(cleanupContext(), a.session, "pg_advisory_unlock")
		if err != nil {
			endSession(a.session) // otherwise a pooled connection could keep holding the lock
		} else if !held {
			err = errors.New("a migration released the advisory lock")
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

// await calls try until it acquires the lock. It fails if the lease is no longer valid by then.
//
// It polls rather than blocking, because a CREATE INDEX CONCURRENTLY in the holder's migration
// would wait for the blocked statement.
func (a advisoryLock) await(ctx context.Context, try func() (locked bool, err error)) error {
	var lastWarning time.Time
	for {
		locked, err := try()
		if err != nil {
			return err
		}
		if err := a.lease.Err(); err != nil || locked {
			return err
		}
		if time.Since(lastWarning) >= warnInterval {
			lastWarning = time.Now()
			a.warn(ctx)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("an earlier holder still holds the advisory lock: %w", ctx.Err())
		case <-time.After(pollInterval):
		}
	}
}

// warn logs which server backend holds the lock.
func (a advisoryLock) warn(ctx context.Context) {
	var pid int64
	err := query(ctx, a.session, fmt.Sprintf(`SELECT pid FROM pg_locks JOIN pg_database d ON d.oid = database
		WHERE datname = current_database() AND locktype = 'advisory' AND granted
		AND classid = %d AND objid = %d AND objsubid = 2`, keyClass, key(a.lease.Name())), &pid)
	if !errors.Is(err, sql.ErrNoRows) { // no rows means the lock was just released
		slog.Warn("gooselock: waiting for a process that has lost its lease, but still has the lock in the database; if it is paused, resume or end it",
			"name", a.lease.Name(), "backend_pid", pid)
	}
}
