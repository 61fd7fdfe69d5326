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
	poolCloseDelay   = time.Second // for a pool that closes a connection in the background
)

// endSession ends a session, so that its transaction cannot commit and no other can begin. It waits for
// the present statement.
func endSession(session *sql.Conn) {
	session.Raw(func(conn any) error {
		terminate(conn.(driver.Conn)) // database/sql would first let the transaction commit
		return driver.ErrBadConn
	})
}

// terminate ends the session of a connection. The caller must keep database/sql from using the connection meanwhile.
//
// It asks the server, because that works through every driver and wrapper. The driver's Close does not: on top of a pool such as pgxpool, it
// lends the session to the application, or closes it in another goroutine, while goose still uses it.
func terminate(conn driver.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), terminateTimeout)
	defer cancel()
	// The new transaction keeps a pooler from changing the process. If the server refuses to end the session, that transaction has failed, and
	// so does each later statement of the migration.
	if execute(ctx, conn, "ROLLBACK; BEGIN READ ONLY") == nil {
		execute(ctx, conn, "SET LOCAL ROLE NONE; SELECT pg_terminate_backend(pg_backend_pid()); SELECT 1/0")
		return
	}
	// The connection is broken, or accepts no statement because the migration is reading rows. No pool reuses such a connection.
	if pgx, ok := asPgx(unwrap(conn)); ok {
		pgx.Conn().Close()
		return
	}
	conn.Close()
	time.Sleep(poolCloseDelay)
}

// execute runs statements that have no parameters.
func execute(ctx context.Context, conn driver.Conn, statements string) error {
	if execer, ok := conn.(driver.ExecerContext); ok {
		if _, err := execer.ExecContext(ctx, statements, nil); !errors.Is(err, driver.ErrSkip) {
			return err
		}
	}
	for statement := range strings.SplitSeq(statements, "; ") { // a prepared statement is a single one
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
