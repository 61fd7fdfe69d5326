package redlocktest

import (
	"bytes"
	"context"
	"database/sql/driver"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/internal/lockctx"
)

// A statement is a driver.Stmt whose executions are steps.
type statement struct {
	conn     *conn
	query    string
	prepared driver.Stmt // nil if the caller did not prepare the statement
	copies   bool        // a lib/pq COPY, which receives its rows through Exec
}

var copyFromClient = regexp.MustCompile(`(?is)^\s*copy\b.*\bfrom\s+stdin\b`)

// A convertingStatement is a statement whose driver converts arguments per column.
type convertingStatement struct {
	*statement
	columnConverter
}

// columnConverter mirrors the deprecated driver.ColumnConverter, which database/sql still uses.
type columnConverter interface {
	ColumnConverter(index int) driver.ValueConverter
}

func (s *statement) NumInput() int { return s.prepared.NumInput() }

func (s *statement) Close() error {
	c := s.conn
	return c.useIfOwned(func() error {
		c.stmts = slices.DeleteFunc(c.stmts, func(open *statement) bool { return open == s })
		return s.prepared.Close()
	})
}

func (s *statement) CheckNamedValue(v *driver.NamedValue) error {
	if checker, ok := s.prepared.(driver.NamedValueChecker); ok {
		return checker.CheckNamedValue(v)
	}
	return s.conn.CheckNamedValue(v)
}

// Exec and Query exist only to satisfy driver.Stmt; database/sql calls the context variants.
func (*statement) Exec([]driver.Value) (driver.Result, error) { return nil, errors.ErrUnsupported }
func (*statement) Query([]driver.Value) (driver.Rows, error)  { return nil, errors.ErrUnsupported }

func (s *statement) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	var result driver.Result
	send := func(ctx context.Context, prepared driver.Stmt, args []driver.NamedValue) (_ string, err error) {
		if result, err = execute(ctx, s.conn.inner, prepared, s.query, args); err != nil || result == nil {
			return "", err
		}
		if n, err := result.RowsAffected(); err == nil {
			return countRows(n), nil
		}
		return "", nil
	}
	var err error
	if s.copies && len(args) > 0 { // only the final Exec of a COPY is a step, not each row
		err = s.conn.useIfOwned(func() error {
			_, err := send(ctx, s.prepared, args)
			return err
		})
	} else {
		err = s.request(ctx, new(step), args, send)
	}
	if err != nil {
		return nil, err
	}
	return result, nil
}

func (s *statement) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	var result driver.Rows
	st := new(step)
	err := s.request(ctx, st, args, func(ctx context.Context, prepared driver.Stmt, args []driver.NamedValue) (string, error) {
		open, err := query(ctx, s.conn.inner, prepared, s.query, args)
		if err != nil {
			return "", err
		}
		scanner, ok := open.(driver.RowsColumnScanner)
		if !ok {
			copied := readRows(open)
			result = copied
			return copied.String(), nil
		}
		live := newLiveRows(scanner)
		if s.conn.lent.Load() { // the caller has timed out, and reads no row
			live.Close()
			return live.String(), nil
		}
		p := s.conn.process
		p.update(func() { st.openEnded = true })
		live.show = func(text string) { p.run.note(st, text, nil) }
		result = live
		return "", nil
	})
	if err != nil {
		return nil, err
	}
	return result, nil
}

// request runs the statement as the single step st, even if the driver requires it to be prepared
// first.
func (s *statement) request(ctx context.Context, st *step, args []driver.NamedValue,
	send func(context.Context, driver.Stmt, []driver.NamedValue) (string, error)) error {
	args = slices.Clone(args) // the caller may modify args while a late request is in flight
	var values []string
	for i, arg := range args {
		switch value := arg.Value.(type) {
		case []byte:
			args[i].Value = bytes.Clone(value)
		case string:
			args[i].Value = strings.Clone(value)
		}
		values = append(values, describe(arg.Value))
	}
	st.what = s.query
	st.effect = effectOf(s.query)
	st.delay = delayRequest
	if values != nil {
		st.what += " [" + strings.Join(values, ", ") + "]"
	}
	if st.inTransaction = s.conn.inTransaction.Load(); st.inTransaction {
		st.delay = delayReply
	}
	run := func(ctx context.Context) (string, error) {
		result, err := send(ctx, s.prepared, args)
		if !errors.Is(err, driver.ErrSkip) {
			return result, err
		}
		prepared, err := prepare(ctx, s.conn.inner, s.query)
		if err != nil {
			return "", err
		}
		result, err = send(ctx, prepared, args)
		if st.openEnded { // the statement must stay open while the rows are read
			s.conn.stmts = append(s.conn.stmts, &statement{prepared: prepared})
		} else {
			prepared.Close()
		}
		return result, err
	}
	// Transact's bookkeeping is not a step, because a fault there has the same effect as at the next
	// statement or the commit.
	if strings.Contains(s.query, lockctx.Bookkeeping) {
		return s.conn.useIfOwned(func() error {
			_, err := run(s.conn.process.detach(ctx))
			return err
		})
	}
	return s.conn.request(ctx, st, run)
}
