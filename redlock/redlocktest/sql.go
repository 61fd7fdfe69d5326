package redlocktest

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"io"
	"strings"
	"sync"
	"sync/atomic"
)

// OpenDB is like [sql.Open], but every statement, BEGIN and COMMIT is a step. If Open fails, every
// use of the database returns its error. Explore closes the database after the call. The result
// works with GORM and other packages that accept a *[sql.DB].
//
// Each process has its own connections, so a SQLite database must be backed by a file.
//
// [sql.Conn.Raw] exposes Explore's connection wrapper, which is the only connection database/sql
// knows about. Code that needs the driver's own type must open the database itself, with a hook
// that calls [Process.Step] or [Process.BeforeStep]. For pgx, use stdlib.OpenDB with a tracer.
//
// A lib/pq COPY is a single step, regardless of the number of rows.
func (p *Process) OpenDB(driverName, dataSourceName string) *sql.DB {
	c := &connector{process: p, name: strings.Clone(dataSourceName)}
	plain, err := sql.Open(driverName, dataSourceName)
	c.err = err
	if err == nil {
		c.driver = plain.Driver()
		plain.Close()
	}
	if d, ok := c.driver.(driver.DriverContext); ok {
		c.inner, c.err = d.OpenConnector(c.name)
	}
	// Close the connector separately, because a late request may outlive the database. The defer
	// puts it after db.Close in the list.
	if closer, ok := c.inner.(io.Closer); ok && c.err == nil {
		defer p.update(func() { p.run.closers = append(p.run.closers, closer.Close) })
	}
	db := sql.OpenDB(c)
	p.update(func() { p.run.closers = append(p.run.closers, db.Close) })
	return db
}

const rawRemedy = "On a database from Process.OpenDB, sql.Conn.Raw cannot expose the driver's connection. " +
	"Open the database yourself, with a hook that calls Process.BeforeStep, such as a pgx tracer."

type connector struct {
	process *Process
	driver  driver.Driver
	inner   driver.Connector // nil if the driver has none
	name    string
	err     error
}

func (c *connector) Driver() driver.Driver { return c.driver }

func (c *connector) open(ctx context.Context) (driver.Conn, error) {
	if c.inner != nil {
		return c.inner.Connect(ctx)
	}
	return c.driver.Open(c.name)
}

func (c *connector) Connect(ctx context.Context) (driver.Conn, error) {
	if c.err != nil {
		return nil, c.err
	}
	p := c.process
	defer p.busy()()
	inner, err := c.open(p.detach(ctx))
	if err != nil {
		return nil, err
	}
	wrapped, ok := &conn{process: p, inner: inner}, false
	p.update(func() { p.run.conns, ok = append(p.run.conns, wrapped), !p.ended })
	if !ok {
		wrapped.Close()
		return nil, errOver
	}
	return wrapped.forPackageSQL(), nil
}

// A conn is a connection whose requests are steps. As with real drivers, a timeout makes it
// unusable.
type conn struct {
	process       *Process
	lent          atomic.Bool // handed over to a late step, which will close it
	inTransaction atomic.Bool

	mu     sync.Mutex // held during every driver call
	inner  driver.Conn
	tx     driver.Tx
	stmts  []*statement // open statements
	closed bool
}

// use calls f with exclusive access to the driver, unless the connection is closed.
func (c *conn) use(f func() error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return driver.ErrBadConn
	}
	return f()
}

// useIfOwned is like use but for calls made by the process itself, which cannot use the connection
// after a timeout.
func (c *conn) useIfOwned(f func() error) error {
	if c.lent.Load() {
		return driver.ErrBadConn
	}
	defer c.process.busy()()
	return c.use(f)
}

// request runs the driver call send as step s.
func (c *conn) request(ctx context.Context, s *step, send func(context.Context) (string, error)) error {
	if c.lent.Load() {
		return driver.ErrBadConn
	}
	s.send = func(ctx context.Context) (result string, err error) {
		err = c.use(func() error {
			result, err = send(ctx)
			return err
		})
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

// close closes the connection. It first rolls back the transaction and closes the statements,
// because SQLite holds its locks while any of them remain open.
func (c *conn) close() {
	c.use(func() error {
		c.closed = true
		c.rollBack()
		for _, s := range c.stmts {
			s.prepared.Close()
		}
		return c.inner.Close()
	})
}

func (c *conn) IsValid() bool {
	return c.useIfOwned(func() error {
		if v, ok := c.inner.(driver.Validator); ok && !v.IsValid() {
			return driver.ErrBadConn
		}
		return nil
	}) == nil
}

func (c *conn) ResetSession(ctx context.Context) error {
	return c.useIfOwned(func() error {
		if r, ok := c.inner.(driver.SessionResetter); ok {
			return r.ResetSession(c.process.detach(ctx))
		}
		return nil
	})
}

func (c *conn) Ping(ctx context.Context) error {
	return c.useIfOwned(func() error {
		if p, ok := c.inner.(driver.Pinger); ok {
			return p.Ping(c.process.detach(ctx))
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
	s := &step{what: "BEGIN", effect: seemsToRead, inTransaction: true}
	err := c.request(ctx, s, func(ctx context.Context) (string, error) {
		tx, err := begin(ctx, c.inner, opts)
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

// endTransaction commits or rolls back the current transaction, if any. c.mu must be held.
func (c *conn) endTransaction(end func(driver.Tx) error) error {
	tx := c.tx
	c.tx = nil
	if tx == nil {
		return nil
	}
	defer c.inTransaction.Store(false)
	return end(tx)
}

// rollBack rolls back the current transaction. It first closes any COPY in progress, during which
// the connection accepts no statements. c.mu must be held.
func (c *conn) rollBack() error {
	for _, s := range c.stmts {
		if s.copies {
			s.prepared.Close()
		}
	}
	return c.endTransaction(driver.Tx.Rollback)
}

type transaction struct{ *conn }

func (t transaction) Commit() error {
	s := &step{what: "COMMIT", effect: commits, delay: delayRequest}
	return t.request(context.Background(), s, func(context.Context) (string, error) {
		return "", t.endTransaction(driver.Tx.Commit)
	})
}

// Rollback is not a step: it changes no data, and database/sql also calls it in the background when
// a context is done.
func (t transaction) Rollback() error { return t.useIfOwned(t.rollBack) }

func (c *conn) Prepare(query string) (driver.Stmt, error) {
	return c.PrepareContext(context.Background(), query)
}

func (c *conn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	s := &statement{conn: c, query: strings.Clone(query)}
	s.copies = c.inTransaction.Load() && copyFromClient.MatchString(leadingComments.ReplaceAllString(query, ""))
	err := c.useIfOwned(func() (err error) {
		if s.prepared, err = prepare(c.process.detach(ctx), c.inner, s.query); err == nil {
			c.stmts = append(c.stmts, s)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if converter, ok := s.prepared.(columnConverter); ok {
		return convertingStatement{s, converter}, nil
	}
	return s, nil
}

// forPackageSQL returns c as a driver.Conn that implements ExecContext and QueryContext only if the
// driver supports unprepared statements, because database/sql converts arguments differently when
// those methods are present.
func (c *conn) forPackageSQL() driver.Conn {
	switch executes, queries := executesDirectly(c.inner), queriesDirectly(c.inner); {
	case executes && queries:
		return struct {
			*conn
			execer
			queryer
		}{c, execer{c}, queryer{c}}
	case executes:
		return struct {
			*conn
			execer
		}{c, execer{c}}
	case queries:
		return struct {
			*conn
			queryer
		}{c, queryer{c}}
	}
	return c
}

type (
	execer  struct{ on *conn }
	queryer struct{ on *conn }
)

func (e execer) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return (&statement{conn: e.on, query: strings.Clone(query)}).ExecContext(ctx, args)
}

func (q queryer) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return (&statement{conn: q.on, query: strings.Clone(query)}).QueryContext(ctx, args)
}
