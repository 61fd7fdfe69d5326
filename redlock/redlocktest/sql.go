package redlocktest

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// OpenDB is like [sql.Open], but each statement, BEGIN and COMMIT is a step. An error of Open is returned by each use of the database.
// Explore closes the database after the call. GORM and other packages that take a *[sql.DB] work with it.
//
// Each process has its own connections, so SQLite needs a file. [sql.Conn.Raw] does not reach the connection of the driver.
func (p *Process) OpenDB(driverName, dataSourceName string) *sql.DB {
	c := &connector{process: p, name: dataSourceName}
	plain, err := sql.Open(driverName, dataSourceName)
	if c.err = err; err == nil {
		c.driver = plain.Driver()
		plain.Close()
	}
	db := sql.OpenDB(c)
	p.update(func() { p.play.closers = append(p.play.closers, db.Close) })
	return db
}

type connector struct {
	process *Process
	driver  driver.Driver
	name    string
	err     error
}

func (c *connector) Driver() driver.Driver { return c.driver }

func (c *connector) Connect(context.Context) (driver.Conn, error) {
	if c.err != nil {
		return nil, c.err
	}
	p := c.process
	defer p.busy()()
	opened, err := c.driver.Open(c.name)
	if err != nil {
		return nil, err
	}
	inner, ok := opened.(contextConn)
	if !ok {
		opened.Close()
		return nil, fmt.Errorf("redlocktest: %T lacks BeginTx or PrepareContext", opened)
	}
	wrapped := &conn{process: p, inner: inner}
	p.update(func() { p.play.conns, ok = append(p.play.conns, wrapped), !p.ended })
	if !ok {
		wrapped.Close()
		return nil, errOver
	}
	return wrapped, nil
}

type contextConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
}

type contextStmt interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
}

// A conn is a connection whose requests are steps. A timeout breaks it, as it does with real drivers.
type conn struct {
	process       *Process
	lent          atomic.Bool // to a late step, which closes it
	inTransaction atomic.Bool

	mu     sync.Mutex // is held during each call of the driver
	inner  contextConn
	tx     driver.Tx
	stmts  []driver.Stmt // that are open
	closed bool
}

// use calls the driver, unless the connection is closed.
func (c *conn) use(f func() error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return driver.ErrBadConn
	}
	return f()
}

// own is like use for the process itself, which cannot use a connection after a timeout.
func (c *conn) own(f func() error) error {
	if c.lent.Load() {
		return driver.ErrBadConn
	}
	defer c.process.busy()()
	return c.use(f)
}

// request makes a call of the driver a step.
func (c *conn) request(ctx context.Context, s *step, send func(context.Context) (string, error)) error {
	if c.lent.Load() {
		return driver.ErrBadConn
	}
	s.send = func(ctx context.Context) (result string, err error) {
		err = c.use(func() error { result, err = send(ctx); return err })
		return result, err
	}
	s.abandon = func() func() {
		c.lent.Store(true)
		return c.close
	}
	return c.process.request(ctx, s)
}

func (c *conn) Close() error {
	if !c.lent.Load() {
		c.close()
	}
	return nil
}

// close also ends the transaction and the statements, because SQLite keeps its locks as long as one of them exists.
func (c *conn) close() {
	c.use(func() error {
		c.closed = true
		c.endTransaction(driver.Tx.Rollback)
		for _, s := range c.stmts {
			s.Close()
		}
		return c.inner.Close()
	})
}

func (c *conn) IsValid() bool {
	return c.own(func() error {
		if v, ok := c.inner.(driver.Validator); ok && !v.IsValid() {
			return driver.ErrBadConn
		}
		return nil
	}) == nil
}

func (c *conn) ResetSession(ctx context.Context) error {
	return c.own(func() error {
		if r, ok := c.inner.(driver.SessionResetter); ok {
			return r.ResetSession(c.process.detach(ctx))
		}
		return nil
	})
}

func (c *conn) CheckNamedValue(v *driver.NamedValue) error {
	if checker, ok := c.inner.(driver.NamedValueChecker); ok {
		return checker.CheckNamedValue(v)
	}
	return driver.ErrSkip
}

func (c *conn) Begin() (driver.Tx, error) { return c.BeginTx(context.Background(), driver.TxOptions{}) }

func (c *conn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	err := c.request(ctx, &step{what: "BEGIN", reads: true}, func(ctx context.Context) (string, error) {
		tx, err := c.inner.BeginTx(ctx, opts)
		if err == nil {
			c.tx = tx
			c.inTransaction.Store(true)
		}
		return "", err
	})
	if err != nil {
		return nil, err
	}
	return transaction{c}, nil
}

// endTransaction commits or rolls back the transaction, if there is one. The caller holds mu.
func (c *conn) endTransaction(end func(driver.Tx) error) error {
	tx := c.tx
	if c.tx = nil; tx == nil {
		return nil
	}
	defer c.inTransaction.Store(false)
	return end(tx)
}

type transaction struct{ *conn }

func (t transaction) Commit() error {
	s := &step{what: "COMMIT", reads: true, delay: delayRequest} // its statements have counted as writes
	return t.request(context.Background(), s, func(context.Context) (string, error) { return "", t.endTransaction(driver.Tx.Commit) })
}

// Rollback is not a step. It changes no data, and package sql also calls it in the background when a context ends.
func (t transaction) Rollback() error {
	return t.own(func() error { return t.endTransaction(driver.Tx.Rollback) })
}

func (c *conn) Prepare(query string) (driver.Stmt, error) {
	return c.PrepareContext(context.Background(), query)
}

func (c *conn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	s := &statement{conn: c, query: query}
	err := c.own(func() (err error) {
		if s.prepared, err = c.prepare(c.process.detach(ctx), query); err == nil {
			c.stmts = append(c.stmts, s.prepared)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

func (c *conn) prepare(ctx context.Context, query string) (contextStmt, error) {
	prepared, err := c.inner.PrepareContext(ctx, query)
	if err != nil {
		return nil, err
	}
	s, ok := prepared.(contextStmt)
	if !ok {
		prepared.Close()
		return nil, fmt.Errorf("redlocktest: %T lacks ExecContext or QueryContext", prepared)
	}
	return s, nil
}

func (c *conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return (&statement{conn: c, query: query}).ExecContext(ctx, args)
}

func (c *conn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return (&statement{conn: c, query: query}).QueryContext(ctx, args)
}

type statement struct {
	conn     *conn
	query    string
	prepared contextStmt // nil if the caller has not prepared the statement
}

func (s *statement) NumInput() int { return s.prepared.NumInput() }

func (s *statement) Close() error {
	c := s.conn
	return c.own(func() error {
		c.stmts = slices.DeleteFunc(c.stmts, func(open driver.Stmt) bool { return open == s.prepared })
		return s.prepared.Close()
	})
}

func (s *statement) CheckNamedValue(v *driver.NamedValue) error {
	if checker, ok := s.prepared.(driver.NamedValueChecker); ok {
		return checker.CheckNamedValue(v)
	}
	return s.conn.CheckNamedValue(v)
}

// Exec and Query complete driver.Stmt. Package sql calls the methods with a context.
func (*statement) Exec([]driver.Value) (driver.Result, error) { return nil, errors.ErrUnsupported }
func (*statement) Query([]driver.Value) (driver.Rows, error)  { return nil, errors.ErrUnsupported }

func (s *statement) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	var result driver.Result
	err := s.request(ctx, args, func(ctx context.Context, prepared contextStmt, args []driver.NamedValue) (_ string, err error) {
		if prepared != nil {
			result, err = prepared.ExecContext(ctx, args)
		} else if direct, ok := s.conn.inner.(driver.ExecerContext); ok {
			result, err = direct.ExecContext(ctx, s.query, args)
		} else {
			err = driver.ErrSkip
		}
		if err != nil {
			return "", err
		}
		if n, err := result.RowsAffected(); err == nil {
			return countRows(n), nil
		}
		return "", nil
	})
	if err != nil {
		return nil, err
	}
	return result, nil
}

func (s *statement) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	var result *rows
	err := s.request(ctx, args, func(ctx context.Context, prepared contextStmt, args []driver.NamedValue) (_ string, err error) {
		var open driver.Rows
		if prepared != nil {
			open, err = prepared.QueryContext(ctx, args)
		} else if direct, ok := s.conn.inner.(driver.QueryerContext); ok {
			open, err = direct.QueryContext(ctx, s.query, args)
		} else {
			err = driver.ErrSkip
		}
		if err != nil {
			return "", err
		}
		result = readRows(open)
		return result.String(), nil
	})
	if err != nil {
		return nil, err
	}
	return result, nil
}

// request makes the statement one step, even if the driver wants it prepared first.
func (s *statement) request(ctx context.Context, args []driver.NamedValue, send func(context.Context, contextStmt, []driver.NamedValue) (string, error)) error {
	args = slices.Clone(args) // the caller may change its own while a late request is on its way
	var values []string
	for i, arg := range args {
		if b, ok := arg.Value.([]byte); ok {
			args[i].Value = bytes.Clone(b)
		}
		values = append(values, describe(arg.Value))
	}
	st := &step{what: shorten(s.query, 300), reads: onlyReads(s.query), delay: delayRequest}
	if values != nil {
		st.what += " [" + strings.Join(values, ", ") + "]"
	}
	if st.reads || s.conn.inTransaction.Load() {
		st.delay = delayReply
	}
	return s.conn.request(ctx, st, func(ctx context.Context) (string, error) {
		result, err := send(ctx, s.prepared, args)
		if !errors.Is(err, driver.ErrSkip) {
			return result, err
		}
		prepared, err := s.conn.prepare(ctx, s.query)
		if err != nil {
			return "", err
		}
		defer prepared.Close()
		return send(ctx, prepared, args)
	})
}
