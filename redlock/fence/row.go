package fence

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorumlock/quorumlock/redlock"
)

// A row is what one operation of SQL or MySQL works on.
type row struct {
	table SQL
	db    Queryer
	key   any
	token redlock.Token
}

// do checks the arguments of an operation, runs it, and names the row in its error.
func (r row) do(op string, values []any, operation func() error) error {
	s := r.table
	if s.Table == "" || s.Key == "" || s.Mark == "" || len(s.Columns) == 0 {
		return invalid("the table, its key, its mark and at least one column must be set: %q", s)
	}
	if len(values) != len(s.Columns) {
		return invalid("%d values for the columns %q", len(values), s.Columns)
	}
	if op == "write" && slices.ContainsFunc(s.Columns, func(column string) bool { return strings.EqualFold(column, s.Mark) }) {
		return invalid("the mark %s is among the columns, so a value would replace the token", s.Mark)
	}
	if err := check(r.token); err != nil {
		return err
	}
	err := operation()
	if err == nil || errors.Is(err, ErrStale) {
		return err
	}
	return fmt.Errorf("fence: %s %s %v: %w", op, s.Table, r.key, err)
}

var errNewToken = errors.New("the row has a smaller token")

func (r row) narrowMark() error {
	return fmt.Errorf("the column %s cannot hold or compare the token %d, and must be a BIGINT", r.table.Mark, r.token)
}

// read selects the token of the row, and its columns unless dest is nil. It fills dest only if one row has the key, and that row has this
// token. For another token, it returns a *StaleError or errNewToken. Each SELECT ends with tail, which begins with the placeholder of the key.
func (r row) read(ctx context.Context, tail string, dest []any) error {
	s := r.table
	from := fmt.Sprintf("FROM %s WHERE %s = %s", s.Table, s.Key, tail)
	columns := append([]string{"(SELECT count(*) " + from + ")", s.Mark}, s.Columns[:len(dest)]...)
	keys := []any{r.key}
	if strings.HasPrefix(tail, "?") { // each ? takes its own argument
		keys = append(keys, r.key)
	}
	var refusal error
	checks := []any{columnCheck{r.checkCount, &refusal}, columnCheck{r.checkMark, &refusal}}
	err := r.db.QueryRowContext(ctx, "SELECT "+strings.Join(columns, ", ")+" "+from, keys...).Scan(append(checks, dest...)...)
	return cmp.Or(refusal, err) // without the text that Scan adds
}

// A columnCheck scans a column by checking it. Scan stops at a refusal, so no value of another holder reaches the caller.
type columnCheck struct {
	check   func(column any) error
	refusal *error
}

func (c columnCheck) Scan(column any) error {
	*c.refusal = c.check(column)
	return *c.refusal
}

func (r row) checkCount(column any) error {
	var count sql.NullInt64
	if err := count.Scan(column); err != nil || count.Int64 <= 1 {
		return err
	}
	return fmt.Errorf("%d rows have this key, but the column %s must be unique", count.Int64, r.table.Key)
}

func (r row) checkMark(column any) error {
	if double, ok := column.(float64); ok { // it holds each token, but Scan would parse its text with an exponent
		column = strconv.FormatFloat(double, 'f', -1, 64)
	}
	var seen sql.NullInt64
	switch err := seen.Scan(column); {
	case err != nil:
		return fmt.Errorf("%w: %w", r.narrowMark(), err)
	case !seen.Valid:
		return errors.New("the token is NULL")
	case seen.Int64 > r.token:
		return &StaleError{Token: r.token, Seen: seen.Int64}
	case seen.Int64 < r.token:
		return errNewToken
	}
	return nil
}

// exec runs an UPDATE, and reports whether the database has counted a row.
func (r row) exec(ctx context.Context, statement string, args []any) (counted bool, err error) {
	result, err := r.db.ExecContext(ctx, statement, args...)
	if err != nil {
		return false, err
	}
	rows, err := result.RowsAffected()
	return rows > 0, err
}
