package fence

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/redlock"
)

// MySQL is like [SQL] but for an InnoDB table in MySQL or MariaDB. It requires no special driver
// settings. It is tested on MariaDB, and on MySQL when the tests are given a server.
//
//	invoices := fence.MySQL{Table: "invoice", Key: "id", Mark: "token", Columns: []string{"state"}}
type MySQL SQL

// Get is like [SQL.Get] but does not lock the row if it already holds token. In a transaction that
// will also write, use [MySQL.GetForUpdate].
func (m MySQL) Get(ctx context.Context, db Queryer, key any, token redlock.Token, dest ...any) error {
	r := row{SQL(m), db, key, token}
	return r.do(ctx, "read", dest, func() error {
		if err := r.read(ctx, "?", dest); !errors.Is(err, errNewToken) {
			return err
		}
		return r.raise(ctx, dest)
	})
}

// GetForUpdate is like [SQL.GetForUpdate]. It protects the transaction's other rows only if no
// SELECT precedes it (see [Queryer]), and only until an implicit commit, as by TRUNCATE, a deadlock
// or MariaDB's error 1020 ends the transaction (see [Table.Guard]).
func (m MySQL) GetForUpdate(ctx context.Context, db Queryer, key any, token redlock.Token, dest ...any) error {
	r := row{SQL(m), db, key, token}
	return r.do(ctx, "read", dest, func() error { return r.raise(ctx, dest) })
}

// Set is like [SQL.Set].
func (m MySQL) Set(ctx context.Context, db Queryer, key any, token redlock.Token, values ...any) error {
	r := row{SQL(m), db, key, token}
	return r.do(ctx, "write", values, func() error {
		if err := r.raise(ctx, nil); err != nil {
			return err
		}
		statement := fmt.Sprintf("UPDATE %s SET %s = ? WHERE %s = ? AND %s = ?",
			m.Table, strings.Join(m.Columns, " = ?, "), m.Key, m.Mark)
		args := slices.Concat(values, []any{key, token})
		if changed, err := r.exec(ctx, statement, args); err != nil || changed {
			return err
		}
		// MySQL does not count a row as affected if its values are unchanged. If the row still
		// holds the token, the UPDATE matched it.
		return r.read(ctx, forUpdate, nil)
	})
}

// forUpdate is the SELECT suffix that locks the row and reads its latest version. Under REPEATABLE
// READ, a plain SELECT would read from the snapshot, where a stale token can still look valid.
const forUpdate = "? FOR UPDATE"

// raise stores the token unless it is stale, and reads the columns into dest. It reads the token
// back because, without a strict sql_mode, the server silently stores the nearest value that fits.
// If a later holder intervenes between the statements, the final read sees its token.
func (r row) raise(ctx context.Context, dest []any) error {
	if err := r.read(ctx, forUpdate, dest); !errors.Is(err, errNewToken) {
		return err
	}
	statement := fmt.Sprintf("UPDATE %[1]s SET %[3]s = ? WHERE %[2]s = ? AND %[3]s < ?",
		r.table.Table, r.table.Key, r.table.Mark)
	if _, err := r.exec(ctx, statement, []any{r.token, r.key, r.token}); err != nil {
		return err
	}
	if err := r.read(ctx, forUpdate, dest); !errors.Is(err, errNewToken) {
		return err
	}
	return r.markTypeError()
}
