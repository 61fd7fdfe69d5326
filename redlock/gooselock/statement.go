package gooselock

import (
	"context"
	"database/sql"
	"time"
)

// gracePeriod is how long a statement may go on after its context has ended. A driver cancels a statement
// with a request that can crash PgBouncer 1.18, so only a statement that hangs is worth that risk.
const gracePeriod = 10 * time.Second

// query runs a statement that returns one value. Like all statements of this package, it has no
// parameters, because some drivers need two transactions for a statement that has them.
func query(ctx context.Context, conn *sql.Conn, statement string, result any) error {
	ctx, cancel := withGracePeriod(ctx)
	defer cancel()
	return conn.QueryRowContext(ctx, statement).Scan(result)
}

// exec runs a statement, and ignores its rows.
func exec(ctx context.Context, conn *sql.Conn, statement string) error {
	ctx, cancel := withGracePeriod(ctx)
	defer cancel()
	_, err := conn.ExecContext(ctx, statement)
	return err
}

// withGracePeriod returns a context that ends one grace period after ctx.
func withGracePeriod(ctx context.Context) (context.Context, context.CancelFunc) {
	later, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		select {
		case <-time.After(gracePeriod):
			cancel()
		case <-later.Done():
		}
	})
	return later, func() { stop(); cancel() }
}

// ended returns the context for a statement that cleans up, which gets only the grace period.
func ended() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
