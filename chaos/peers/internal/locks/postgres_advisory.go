package locks

import (
	"context"
	"database/sql"
	"time"
)

var postgresAdvisoryKind = Kind{
	Name:    "postgres-advisory",
	About:   "a PostgreSQL advisory lock, which lasts as long as its connection",
	Servers: "postgres",
	Count:   1,
	MinTTL:  1,
	open:    openPostgresAdvisory,
}

// postgresAdvisory is an advisory lock held on a dedicated connection. A pool could hand the
// connection to another caller, and PostgreSQL would then grant the lock to that caller too.
type postgresAdvisory struct {
	selfRenewing
	Config
	db   *sql.DB
	conn *sql.Conn // nil before the first attempt and after an error
}

func openPostgresAdvisory(_ context.Context, c Config) (Lock, error) {
	db, err := openPostgres(c)
	if err != nil {
		return nil, err
	}
	db.SetMaxIdleConns(0) // make Close actually disconnect, which releases the lock
	return &postgresAdvisory{Config: c, db: db}, nil
}

func (l *postgresAdvisory) Acquire(ctx context.Context) (_ int64, err error) {
	if l.conn == nil {
		if l.conn, err = l.db.Conn(ctx); err != nil {
			return 0, err
		}
	}
	var granted bool
	if err = l.query(ctx, &granted, `SELECT pg_try_advisory_lock(hashtextextended($1, 0))`); err == nil && !granted {
		err = ErrHeld
	}
	return 0, err
}

// query runs statement with the lock name as its argument. On error it closes the connection,
// because the lock's state is then unknown.
func (l *postgresAdvisory) query(ctx context.Context, result *bool, statement string) error {
	if l.conn == nil {
		return ErrLost
	}
	err := l.conn.QueryRowContext(ctx, statement, l.Name).Scan(result)
	if err != nil {
		l.conn.Close()
		l.conn = nil
	}
	return err
}

// Remaining checks that the connection is alive, since the lock lasts as long as the connection. A
// failed check closes the connection, so Remaining reports a lost lock instead of an error.
func (l *postgresAdvisory) Remaining(ctx context.Context) (time.Duration, error) {
	var alive bool
	// The statement must use $1, because query always passes the lock name.
	if err := l.query(ctx, &alive, `SELECT $1 <> ''`); err != nil {
		return 0, nil
	}
	return NoEnd, nil
}

func (l *postgresAdvisory) Release(ctx context.Context) error {
	var held bool
	err := l.query(ctx, &held, `SELECT pg_advisory_unlock(hashtextextended($1, 0))`)
	if err == nil && !held {
		err = ErrLost
	}
	return err
}
