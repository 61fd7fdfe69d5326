// Package gooselock lets one process at a time run goose's migrations of a PostgreSQL database.
//
//	p, err := goose.NewProvider(goose.DialectPostgres, db, files,
//		goose.WithSessionLocker(gooselock.New(locks, "migrate:orders", db)))
//
// If you connect directly to PostgreSQL, prefer goose's own [lock.NewPostgresSessionLocker], which is just
// as safe and needs no Redis. Use this package behind a pooler in transaction mode, such as PgBouncer,
// where goose's own lock does not work. The pooler needs two connections to PostgreSQL. The two lockers do
// not exclude each other, so all processes must use the same one.
//
// # A process that is paused
//
// A process that loses its lease still has an advisory lock in PostgreSQL (see [New]), and finishes its
// migrations. p.Up then returns an error, but a second call finds nothing to do.
//
// So a paused process blocks all other migrations until it continues or ends. The waiting process logs the
// backend_pid of the session that holds the advisory lock. If the paused process's machine is gone, pass
// that number to pg_terminate_backend.
//
// A migration can still run twice in these cases:
//
//   - A migration without a transaction fails halfway. Write such migrations so that they can be repeated.
//   - The connection with the advisory lock ends while its process is paused. If the migration uses another
//     connection, as it always does behind a pooler, it then continues without the lock. So never call
//     pg_terminate_backend for a process that may continue, and leave PgBouncer's idle_transaction_timeout off.
package gooselock

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/pressly/goose/v3/lock"

	"github.com/quorumlock/quorumlock/redlock"
)

// New returns a locker for goose.WithSessionLocker. All processes that migrate a database must use the
// same name. db is the database that is migrated. The locker refuses other databases than PostgreSQL.
//
// A lease can end while its holder is paused, and goose checks no token. So after the lock in Redis, the
// locker also takes an advisory lock in the database, which does not expire. A process that loses its
// lease finishes its migrations under that lock, and goose then returns the error of the lease. The next
// process logs a warning to slog.Default, and waits for the advisory lock until its context ends.
//
// If pgx or lib/pq connects directly to the server, goose's own session holds the advisory lock, and the
// locker needs no other connection. Otherwise, as behind PgBouncer, an open transaction on a second
// connection of db holds it. A third connection must be available for Go migrations without a
// transaction, so the locker raises the limit of db.SetMaxOpenConns by two until goose has finished. It
// returns an error if it still cannot get these connections.
//
// If the second connection is lost, the locker ends goose's session after the present statement. A paused
// process cannot do that in time, so nothing must end that connection while its process is alive.
func New(locks *redlock.Client, name string, db *sql.DB, opts ...redlock.Option) lock.SessionLocker {
	opts = append([]redlock.Option{redlock.WithAutoExtend(redlock.NoLimit)}, opts...)
	return &locker{locks: locks, name: strings.Clone(name), db: db, opts: opts}
}

type locker struct {
	locks *redlock.Client
	name  string
	db    *sql.DB
	opts  []redlock.Option
	held  sync.Map // a migration for each *sql.Conn
}

// A migration is a session that has both locks.
type migration struct {
	lease          *redlock.Lock
	unlockDatabase func() error
}

func (s *locker) SessionLock(ctx context.Context, conn *sql.Conn) error {
	direct, err := isDirect(ctx, conn)
	if err != nil {
		return fmt.Errorf("gooselock: identify the session, which must be one of PostgreSQL: %w", err)
	}
	lease, err := s.locks.Acquire(ctx, s.name, append(slices.Clip(s.opts), redlock.WithExclusive())...)
	if err != nil {
		return err
	}
	m := migration{lease: lease}
	if advisory := (advisoryLock{lease, conn}); direct {
		m.unlockDatabase, err = advisory.holdInSession(ctx)
	} else {
		m.unlockDatabase, err = advisory.holdInTransaction(ctx, s.db)
	}
	if err != nil {
		lease.CancelMinHold()
		return errors.Join(fmt.Errorf("gooselock: lock %q in the database: %w", s.name, err), lease.Release(context.WithoutCancel(ctx)))
	}
	s.held.Store(conn, m)
	return nil
}

func (s *locker) SessionUnlock(ctx context.Context, conn *sql.Conn) error {
	held, ok := s.held.LoadAndDelete(conn)
	if !ok {
		return errors.New("gooselock: the session has no lock")
	}
	m := held.(migration)
	err := m.unlockDatabase() // first, so that the next holder of the lease finds the advisory lock free
	if err != nil {
		err = fmt.Errorf("gooselock: hold the lock %q in the database: %w", s.name, err)
	}
	return errors.Join(err, m.lease.Release(ctx))
}
