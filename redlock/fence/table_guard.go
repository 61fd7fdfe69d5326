package fence

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/carried"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A query runs a statement in the caller's transaction, and returns its rows.
type query func(statement string, args ...any) ([]pair, error)

// A pair is a row of a result. Each statement of a [Table] returns two columns, or no rows.
type pair struct {
	name  string
	value any
}

// guard does the work of [Table.Guard] for any driver.
func (t Table) guard(ctx context.Context, names []string, run query) error {
	if t.dialect == nil || t.name == "" {
		return invalid("a Table needs a name, and must come from PostgresTable, MySQLTable or SQLiteTable")
	}
	locks, err := locksByRow(ctx, names)
	if err != nil {
		return err
	}
	if err := t.dialect.checkTable(run, t.name); err != nil {
		return t.explain("check", err)
	}
	for _, row := range slices.Sorted(maps.Keys(locks)) {
		if err := t.raise(run, row, locks[row].Token); err != nil {
			return t.explain(fmt.Sprintf("store the token of lock %q in", locks[row].Name), err)
		}
	}
	return nil
}

// locksByRow returns the locks that ctx carries, or only those with these names.
func locksByRow(ctx context.Context, names []string) (map[string]carried.Lock, error) {
	const advice = "pass the context of Do, Lock.Context or Locks.Context"
	if ctx == nil {
		return nil, invalid("the context is nil")
	}
	found := make(map[string]bool, len(names))
	for _, name := range names {
		found[name] = false
	}
	locks := map[string]carried.Lock{}
	// An inner lock replaces an outer one of the same name, as when a caller acquires a lost lock again.
	for _, lock := range slices.Backward(carried.Locks(ctx)) {
		if _, named := found[lock.Name]; named || len(names) == 0 {
			locks[rowName(lock)], found[lock.Name] = lock, true
		}
	}
	for _, name := range names {
		if !found[name] {
			return nil, invalid("the context does not carry the lock %q; %s", name, advice)
		}
	}
	if len(locks) == 0 {
		return nil, invalid("the context carries no lock; %s", advice)
	}
	return locks, nil
}

const (
	maxRowName = 255 // bytes, as in the column of MySQL
	hashPrefix = "sha256:"
)

// rowName returns the name of the row for a lock. It is a stored format, and must never change.
//
// The name is the lock's key on the masters, which includes its slot. If some database could not store
// that key, or if it could be mistaken for a hash, the name is its hash.
func rowName(lock carried.Lock) string {
	key := transport.SlotKey(lock.Name, lock.Slot)
	isText := utf8.ValidString(key) && !strings.ContainsRune(key, 0)
	if isText && len(key) <= maxRowName && !strings.HasPrefix(key, hashPrefix) {
		return key
	}
	return fmt.Sprintf("%s%x", hashPrefix, sha256.Sum256([]byte(key)))
}

// raise locks a row, and stores the token in it unless the row has a larger one. It judges the row as
// the database has stored it, because a wrong table may cut a name or round a token without an error.
func (t Table) raise(run query, row string, token redlock.Token) error {
	stored, err := t.dialect.upsert(run, t.name, row, token)
	if err != nil {
		return err
	}
	if len(stored) != 1 || stored[0].name != row {
		return wrongTable("it does not keep exactly one row for each name")
	}
	switch seen, exact := integer(stored[0].value); {
	case !exact || seen < token:
		return wrongTable("its column token does not hold a 64-bit integer")
	case seen > token:
		return &StaleError{Token: token, Seen: seen}
	}
	return nil
}

// integer returns the value of a column, and whether it is a 64-bit integer.
func integer(column any) (int64, bool) {
	switch column := column.(type) {
	case int64:
		return column, true
	case uint64:
		return int64(column), true
	case []byte: // some drivers of MySQL return all numbers as text
		n, err := strconv.ParseInt(string(column), 10, 64)
		return n, err == nil
	}
	return 0, false
}

// A wrongTable is an error that says how a table differs from that of [Table.CreateStatement].
type wrongTable string

func (e wrongTable) Error() string { return string(e) }

// explain names the table in an error, and adds the remedy if the table is the cause.
func (t Table) explain(op string, err error) error {
	if errors.Is(err, ErrStale) {
		return err
	}
	remedy := ""
	if _, wrong := errors.AsType[wrongTable](err); wrong || t.dialect.blamesTable(err) {
		remedy = "; the table must be as this statement creates it: " + t.CreateStatement()
	}
	return fmt.Errorf("fence: %s the %s table %s: %w%s", op, t.dialect.name, t.name, err, remedy)
}

// readPairs reads the rows of database/sql or pgx.
func readPairs(rows interface {
	Next() bool
	Scan(dest ...any) error
	Err() error
}) (pairs []pair, err error) {
	for rows.Next() {
		var p pair
		if err := rows.Scan(&p.name, &p.value); err != nil {
			return nil, err
		}
		pairs = append(pairs, p)
	}
	return pairs, rows.Err()
}
