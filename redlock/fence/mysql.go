package fence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/redlock"
)

// A MySQL is an [SQL] with the statements of MySQL and MariaDB, for a table of InnoDB. It needs no setting of the driver. The tests
// run it on MariaDB.
//
//	invoices := fence.MySQL{Table: "invoice", Key: "id", Mark: "token", Columns: []string{"state"}}
type MySQL SQL

// Get is like [SQL.Get], but does not lock a row that already has the token. In a transaction that goes on to write, call GetForUpdate.
func (m MySQL) Get(ctx context.Context, db Queryer, key any, token redlock.Token, dest ...any) error {
	r := row{SQL(m), db, key, token}
	return r.do("read", dest, func() error {
		if err := r.read(ctx, "?", dest); !errors.Is(err, errNewToken) {
			return err
		}
		return r.updateAndRead(ctx, dest)
	})
}

// GetForUpdate is like [SQL.GetForUpdate].
func (m MySQL) GetForUpdate(ctx context.Context, db Queryer, key any, token redlock.Token, dest ...any) error {
	r := row{SQL(m), db, key, token}
	return r.do("read", dest, func() error { return r.updateAndRead(ctx, dest) })
}

// Set is like [SQL.Set].
func (m MySQL) Set(ctx context.Context, db Queryer, key any, token redlock.Token, values ...any) error {
	r := row{SQL(m), db, key, token}
	return r.do("write", values, func() error {
		// MySQL does not count a row that already has these values. If the row has the token afterwards, the UPDATE has found it, unless
		// it was inserted just then. The second round excludes that.
		for range 2 {
			if changed, err := r.updateMySQL(ctx, values); err != nil || changed {
				return err
			}
			if err := r.readLatest(ctx, nil); err != nil {
				return err
			}
		}
		return nil
	})
}

// updateAndRead stands for UPDATE ... RETURNING, which MySQL lacks. If a later holder comes between the statements, the second sees its token.
func (r row) updateAndRead(ctx context.Context, dest []any) error {
	if _, err := r.updateMySQL(ctx, nil); err != nil {
		return err
	}
	return r.readLatest(ctx, dest)
}

// updateMySQL stores the token, and the values if there are any, unless the token is stale.
func (r row) updateMySQL(ctx context.Context, values []any) (changed bool, err error) {
	s := r.table
	columns := append([]string{s.Mark}, s.Columns[:len(values)]...)
	statement := fmt.Sprintf("UPDATE %s SET %s = ? WHERE %s = ? AND %s <= ?", s.Table, strings.Join(columns, " = ?, "), s.Key, s.Mark)
	return r.exec(ctx, statement, slices.Concat([]any{r.token}, values, []any{r.key, r.token}))
}

// readLatest reads the version of the row that an UPDATE has seen, or a later one. Under REPEATABLE READ, a plain SELECT would read the
// snapshot, in which a stale token can still look valid.
func (r row) readLatest(ctx context.Context, dest []any) error {
	err := r.read(ctx, "? FOR UPDATE", dest)
	if errors.Is(err, errNewToken) {
		return sql.ErrNoRows // the row was inserted after the UPDATE
	}
	return err
}
