// Package gooselock lets one process at a time run goose's migrations of a PostgreSQL database.
package gooselock

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pressly/goose/v3/lock"

	"github.com/quorumlock/quorumlock/redlock"
)

// New returns a locker for goose.WithSessionLocker. All processes that migrate a database must use the same name.
//
// The locker cannot stop a Go migration without a transaction, because goose does not run it in the session. It also refuses other databases
// than PostgreSQL. In both cases, call the provider inside [redlock.Client.Do] instead, with the context that Do passes.
//
// If the lease cannot be extended, the locker ends the database session when a quarter of the lease is left. Otherwise a second process could
// run the same migration. To interrupt a statement, it needs a second connection of db, the database that is migrated. Without one, the
// statement runs to its end, and may commit if goose records no version in the same transaction. The locker finds the session by an
// application_name of its own, which PgBouncer passes on in transaction mode too. A migration must not change that setting.
//
// A process that is paused cannot end its session in time. So let each migration run in a transaction, as goose does by default.
func New(locks *redlock.Client, name string, db *sql.DB, opts ...redlock.Option) lock.SessionLocker {
	return &locker{locks: locks, name: name, db: db, opts: append([]redlock.Option{redlock.WithAutoExtend(redlock.NoLimit)}, opts...)}
}

type locker struct {
	locks *redlock.Client
	name  string
	db    *sql.DB
	opts  []redlock.Option
	held  sync.Map // a *migration for each *sql.Conn
}

// A migration is a session that has the lock.
type migration struct {
	*session
	lock *redlock.Lock
	stop context.CancelFunc // ends watch
	lost chan error         // the result of watch
}

func (s *locker) SessionLock(ctx context.Context, conn *sql.Conn) error {
	l, err := s.locks.Acquire(ctx, s.name, append(slices.Clip(s.opts), redlock.WithExclusive())...)
	if err != nil {
		return err
	}
	marked, err := markSession(ctx, conn)
	if err != nil {
		l.CancelMinHold()
		return errors.Join(fmt.Errorf("gooselock: identify the PostgreSQL session: %w", err), l.Release(context.WithoutCancel(ctx)))
	}
	watching, stop := context.WithCancel(context.Background())
	m := &migration{marked, l, stop, make(chan error, 1)}
	s.held.Store(conn, m)
	go func() { m.lost <- m.watch(watching, s.db) }()
	return nil
}

func (s *locker) SessionUnlock(ctx context.Context, conn *sql.Conn) error {
	held, ok := s.held.LoadAndDelete(conn)
	if !ok {
		return errors.New("gooselock: the session has no lock")
	}
	m := held.(*migration)
	m.stop()
	lost := <-m.lost // after this call, the connection may serve the application
	defer m.unmark(ctx)
	return errors.Join(lost, m.lock.Release(ctx))
}

// watch ends the session and returns the reason, unless ctx ends before the last quarter of the lease.
func (m *migration) watch(ctx context.Context, db *sql.DB) error {
	l := m.lock
	for reserve := l.Remaining() / 4; l.Remaining() > reserve; {
		select {
		case <-ctx.Done():
			return nil
		case <-l.Context().Done():
		case <-time.After(l.Remaining() - reserve):
		}
	}
	reason := cmp.Or(l.Err(), fmt.Errorf("the lease of %q was not extended in time", l.Name()))
	m.end(db)
	return fmt.Errorf("gooselock: ended the database session: %w", reason)
}
