package gooselock

import (
	"context"
	"database/sql"
	"time"
)

// gracePeriod is how long a statement may keep running after its context is done. The driver's
// cancel request can crash PgBouncer 1.18, a risk worth taking only for a hung statement.
const gracePeriod = 10 * time.Second

// query runs a statement that returns a single value. Like every statement in this package, it
// takes no parameters, because some drivers need two transactions to run a parameterized statement.
func query(ctx context.Context, conn *sql.Conn, statement string, result any) error {
	ctx, cancel := withGracePeriod(ctx)
	defer cancel()
	return conn.QueryRowContext(ctx, statement).Scan(result)
}

// exec runs a statement and discards any rows.
func exec(ctx context.Context, conn *sql.Conn, statement string) error {
	ctx, cancel := withGracePeriod(ctx)
	defer cancel()
	_, err := conn.ExecContext(ctx, statement)
	return err
}

// withGracePeriod returns a context that is canceled gracePeriod after ctx is done.
func withGracePeriod(ctx context.Context) (context.Context, context.CancelFunc) {
	later, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		select {
		case <-time.After(gracePeriod):
			cancel()
		case <-later.Done():
		}
	})
	return later, func() {
		stop()
		cancel()
	}
}

// cleanupContext returns an already canceled context, which limits a cleanup statement to the grace
// period.
func cleanupContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
