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

// OpenDB is like [sql.Open], but each statement, BEGIN and COMMIT is a step. An error of Open is returned by each use of the database.
// Explore closes the database after the call. GORM and other packages that take a *[sql.DB] work with it.
//
// Each process has its own connections, so SQLite needs a file.
//
// [sql.Conn.Raw] passes the wrapper of the connection, because package sql knows no other. Code that
// needs the driver's own type there must open its database itself, with a hook that calls
// [Process.Step] or [Process.BeforeStep]. For pgx, that is stdlib.OpenDB with a tracer.
//
// A COPY of lib/pq is one step, however many rows it has.
//
// With some drivers, such as pgx from Go 1.27 on, the test's output omits the values that a query has
// returned. The reason is that the rows of these drivers have methods that Explore does not know, so
// Explore cannot copy the rows.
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
	if closer, ok := c.inner.(io.Closer); ok && c.err == nil { // a late request may outlast the database
		defer p.update(func() { p.play.closers = append(p.play.closers, closer.Close) })
	}
	db := sql.OpenDB(c)
	p.update(func() { p.play.closers = append(p.play.closers, db.Close) })
	return db
}

const rawRemedy = "On a database of Process.OpenDB, sql.Conn.Raw cannot pass the connection of the driver. " +
	"Open the database yourself, with a hook that calls Process.BeforeStep, such as a tracer of pgx."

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
	p.update(func() { p.play.conns, ok = append(p.play.conns, wrapped), !p.ended })
	if !ok {
		wrapped.Close()
		return nil, errOver
	}
	return wrapped.forPackageSQL(), nil
}

// A conn is a connection whose requests are steps. A timeout breaks it, as it does with real drivers.
type conn struct {
	process       *Process
	lent          atomic.Bool // to a late step, which closes it
	inTransaction atomic.Bool

	mu     sync.Mutex // is held during each call of the driver
	inner  driver.Conn
	tx     driver.Tx
	stmts  []*statement // that are open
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
		c.rollBack()
		for _, s := range c.stmts {
			s.prepared.Close()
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

func (c *conn) Ping(ctx context.Context) error {
	return c.own(func() error {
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
	err := c.request(ctx, &step{what: "BEGIN", effect: seemsToRead, inTransaction: true}, func(ctx context.Context) (string, error) {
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

// endTransaction commits or rolls back the transaction, if there is one. The caller holds mu.
func (c *conn) endTransaction(end func(driver.Tx) error) error {
	tx := c.tx
	c.tx = nil
	if tx == nil {
		return nil
	}
	defer c.inTransaction.Store(false)
	return end(tx)
}

// rollBack ends an open COPY first, because the connection takes no statement during one. The caller holds mu.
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
	return t.request(context.Background(), s, func(context.Context) (string, error) { return "", t.endTransaction(driver.Tx.Commit) })
}

// Rollback is not a step. It changes no data, and package sql also calls it in the background when a context ends.
func (t transaction) Rollback() error { return t.own(t.rollBack) }

func (c *conn) Prepare(query string) (driver.Stmt, error) {
	return c.PrepareContext(context.Background(), query)
}

func (c *conn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	s := &statement{conn: c, query: strings.Clone(query)}
	s.copies = c.inTransaction.Load() && copyFromClient.MatchString(leadingComments.ReplaceAllString(query, ""))
	err := c.own(func() (err error) {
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

// forPackageSQL adds ExecContext and QueryContext only if the driver can do without a prepared
// statement, because package sql converts the arguments differently if it finds these methods.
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
