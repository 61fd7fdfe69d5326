package gooselock

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"time"
)

const (
	terminateTimeout = 10 * time.Second
	poolCloseDelay   = time.Second // allows for pools that close connections in the background
)

// endSession terminates session, so that its transaction cannot commit and no new one can begin. It
// waits for the current statement to finish.
func endSession(session *sql.Conn) {
	session.Raw(func(conn any) error {
		terminate(conn.(driver.Conn)) // database/sql would let the transaction commit first
		return driver.ErrBadConn
	})
}

// terminate terminates the server session behind conn. The caller must prevent database/sql from
// using conn during the call.
//
// It has the server do the work, which is effective with every driver and wrapper. The driver's
// Close is not: on top of a pool such as pgxpool, it hands the session back to the application, or
// closes it on another goroutine, while goose is still using it.
func terminate(conn driver.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), terminateTimeout)
	defer cancel()
	// The new transaction keeps a pooler from switching backends. If the server refuses to
	// terminate the session, the transaction is left aborted, so all of the migration's remaining
	// statements fail.
	if execute(ctx, conn, "ROLLBACK; BEGIN READ ONLY") == nil {
		execute(ctx, conn, "SET LOCAL ROLE NONE; SELECT pg_terminate_backend(pg_backend_pid()); SELECT 1/0")
		return
	}
	// The connection is broken, or is busy because the migration is reading rows. No pool reuses a
	// connection in that state.
	if pgx, ok := asPgx(unwrap(conn)); ok {
		pgx.Conn().Close()
		return
	}
	conn.Close()
	time.Sleep(poolCloseDelay)
}

// execute runs semicolon-separated statements, without parameters, on a driver connection.
func execute(ctx context.Context, conn driver.Conn, statements string) error {
	if execer, ok := conn.(driver.ExecerContext); ok {
		if _, err := execer.ExecContext(ctx, statements, nil); !errors.Is(err, driver.ErrSkip) {
			return err
		}
	}
	for statement := range strings.SplitSeq(statements, "; ") { // Prepare takes one at a time
		prepared, err := conn.Prepare(statement)
		if err != nil {
			return err
		}
		if withContext, ok := prepared.(driver.StmtExecContext); ok {
			_, err = withContext.ExecContext(ctx, nil)
		} else {
			//lint:ignore SA1019 an old driver has only this method
			_, err = prepared.Exec(nil)
		}
		prepared.Close()
		if err != nil {
			return err
		}
	}
	return nil
}
