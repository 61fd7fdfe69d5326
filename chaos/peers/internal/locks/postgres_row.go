package locks

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"time"
)

var postgresRowKind = Kind{
	Name:    "postgres-row",
	About:   "a PostgreSQL row that stores the holder and its lease expiry",
	Servers: "postgres",
	Count:   1,
	MinTTL:  1,
	Token:   true,
	open:    openPostgresRow,
}

// postgresRow is a lock stored as a table row. The lease is measured by the server's clock.
type postgresRow struct {
	Config
	db     *sql.DB
	holder string
	until  time.Time
}

func openPostgresRow(ctx context.Context, c Config) (Lock, error) {
	db, err := openPostgres(c)
	if err != nil {
		return nil, err
	}
	// Creating the same table concurrently would fail, so the first statement serializes the
	// clients.
	_, err = db.ExecContext(ctx, `
		SELECT pg_advisory_xact_lock(0);
		CREATE TABLE IF NOT EXISTS lease (lock text PRIMARY KEY, holder text NOT NULL, until timestamptz NOT NULL);
		CREATE SEQUENCE IF NOT EXISTS lease_token`)
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return &postgresRow{Config: c, db: db, holder: rand.Text()}, nil
}

// Acquire generates the token in the RETURNING clause, after the transaction has locked the row, so
// that tokens are issued in grant order.
func (l *postgresRow) Acquire(ctx context.Context) (token int64, err error) {
	err = l.renew(ctx, &token, ErrHeld, `
		INSERT INTO lease VALUES ($1, $2, clock_timestamp() + $3 * interval '1 ms')
		ON CONFLICT (lock) DO UPDATE SET holder = excluded.holder, until = clock_timestamp() + $3 * interval '1 ms'
			WHERE lease.until < clock_timestamp()
		RETURNING nextval('lease_token')`)
	return token, err
}

func (l *postgresRow) Extend(ctx context.Context) error {
	var row int
	return l.renew(ctx, &row, ErrLost, `
		UPDATE lease SET until = clock_timestamp() + $3 * interval '1 ms'
		WHERE lock = $1 AND holder = $2 AND until > clock_timestamp()
		RETURNING 1`)
}

// renew runs a statement that starts a new lease and scans its single result into value. It returns
// refused if the statement affects no rows.
func (l *postgresRow) renew(ctx context.Context, value any, refused error, statement string) error {
	// Count the lease from before the request, so that a slow reply cannot lengthen it.
	until := time.Now().Add(l.TTL)
	err := l.db.QueryRowContext(ctx, statement, l.Name, l.holder, l.TTL.Milliseconds()).Scan(value)
	if errors.Is(err, sql.ErrNoRows) {
		return refused
	}
	if err == nil {
		l.until = until
	}
	return err
}

func (l *postgresRow) Remaining(context.Context) (time.Duration, error) {
	return time.Until(l.until), nil
}

func (l *postgresRow) Release(ctx context.Context) error {
	_, err := l.db.ExecContext(ctx, `DELETE FROM lease WHERE lock = $1 AND holder = $2`, l.Name, l.holder)
	return err
}
