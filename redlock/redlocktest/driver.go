package redlocktest

//lint:file-ignore SA1019 Package sql falls back on the deprecated methods of a driver, so its wrapper must too.

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
)

// The functions in this file call a driver the way database/sql does: they use the context-aware
// method if the driver implements it and fall back to the legacy method otherwise.

func begin(ctx context.Context, c driver.Conn, opts driver.TxOptions) (driver.Tx, error) {
	if c, ok := c.(driver.ConnBeginTx); ok {
		return c.BeginTx(ctx, opts)
	}
	if opts.ReadOnly || opts.Isolation != driver.IsolationLevel(sql.LevelDefault) {
		return nil, errors.New("redlocktest: the driver does not support transaction options")
	}
	return c.Begin()
}

func prepare(ctx context.Context, c driver.Conn, text string) (driver.Stmt, error) {
	if c, ok := c.(driver.ConnPrepareContext); ok {
		return c.PrepareContext(ctx, text)
	}
	return c.Prepare(text)
}

// executesDirectly reports whether execute can work without a prepared statement.
func executesDirectly(c driver.Conn) bool {
	switch c.(type) {
	case driver.ExecerContext, driver.Execer:
		return true
	}
	return false
}

// queriesDirectly reports whether query can work without a prepared statement.
func queriesDirectly(c driver.Conn) bool {
	switch c.(type) {
	case driver.QueryerContext, driver.Queryer:
		return true
	}
	return false
}

// execute runs the prepared statement, or runs text directly if prepared is nil. In that case,
// executesDirectly(c) must be true.
func execute(ctx context.Context, c driver.Conn, prepared driver.Stmt, text string, args []driver.NamedValue) (driver.Result, error) {
	if s, ok := prepared.(driver.StmtExecContext); ok {
		return s.ExecContext(ctx, args)
	}
	if c, ok := c.(driver.ExecerContext); ok && prepared == nil {
		return c.ExecContext(ctx, text, args)
	}
	values, err := positional(args)
	switch {
	case err != nil:
		return nil, err
	case prepared != nil:
		return prepared.Exec(values)
	}
	return c.(driver.Execer).Exec(text, values)
}

// query is like execute but for statements that return rows.
func query(ctx context.Context, c driver.Conn, prepared driver.Stmt, text string, args []driver.NamedValue) (driver.Rows, error) {
	if s, ok := prepared.(driver.StmtQueryContext); ok {
		return s.QueryContext(ctx, args)
	}
	if c, ok := c.(driver.QueryerContext); ok && prepared == nil {
		return c.QueryContext(ctx, text, args)
	}
	values, err := positional(args)
	switch {
	case err != nil:
		return nil, err
	case prepared != nil:
		return prepared.Query(values)
	}
	return c.(driver.Queryer).Query(text, values)
}

// positional converts args for the legacy methods, which do not support named arguments.
func positional(args []driver.NamedValue) ([]driver.Value, error) {
	values := make([]driver.Value, len(args))
	for i, arg := range args {
		if arg.Name != "" {
			return nil, errors.New("redlocktest: the driver does not support named arguments")
		}
		values[i] = arg.Value
	}
	return values, nil
}
