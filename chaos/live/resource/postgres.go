package resource

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/lib/pq"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/postgres"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// postgresStores creates stores that are rows of a table in PostgreSQL. The guard is the WHERE clause of an UPDATE: the
// database checks and writes in one step, whatever the clocks and pauses of clients are.
type postgresStores struct {
	db     *sql.DB
	table  string
	server *postgres.Server // nil if another user runs it
}

// StartPostgres returns stores in a new PostgreSQL server, which ends with their Close. If this machine has no PostgreSQL, the
// error wraps masters.ErrUnsupported.
func StartPostgres(ctx context.Context) (Stores, error) {
	if _, err := postgres.Programs(); err != nil {
		return nil, masters.Unsupported("%w", err)
	}
	server, err := postgres.Start(ctx)
	if err != nil {
		return nil, err
	}
	stores, err := openPostgres(ctx, server.Config(), server)
	if err != nil {
		return nil, errors.Join(err, server.Close())
	}
	return stores, nil
}

// OpenPostgres returns stores in an existing database, in a new table.
func OpenPostgres(ctx context.Context, url string) (Stores, error) {
	config, err := pq.NewConfig(url)
	if err != nil { // it may contain a password
		return nil, errors.New("the URL of PostgreSQL is invalid, or lib/pq refuses a variable that begins with PG")
	}
	return openPostgres(ctx, config, nil)
}

func openPostgres(ctx context.Context, config pq.Config, server *postgres.Server) (_ *postgresStores, err error) {
	// The database may have a stricter default, in which one of two concurrent UPDATEs fails. The WHERE clause only needs this
	// level.
	if config.Runtime == nil {
		config.Runtime = map[string]string{}
	}
	config.Runtime["default_transaction_isolation"] = "read committed"
	connector, err := pq.NewConnectorConfig(config)
	if err != nil {
		return nil, err
	}
	s := &postgresStores{db: sql.OpenDB(connector), server: server}
	// No other run has this name.
	err = s.db.QueryRowContext(ctx, `SELECT 'quorumlock_chaos_' || replace(gen_random_uuid()::text, '-', '')`).Scan(&s.table)
	if err == nil {
		_, err = s.db.ExecContext(ctx, `CREATE TABLE `+s.table+` (
			id      bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
			value   bigint NOT NULL,
			version bigint NOT NULL DEFAULT 0, -- the number of writes
			mark    bigint NOT NULL DEFAULT 0  -- the last token that the guard has recorded
		)`)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create a store in PostgreSQL: %w", err), s.db.Close())
	}
	return s, nil
}

func (s *postgresStores) String() string { return "postgres" }

func (s *postgresStores) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), operationTimeout)
	defer cancel()
	_, err := s.db.ExecContext(ctx, `DROP TABLE `+s.table)
	err = errors.Join(err, s.db.Close())
	if s.server != nil {
		err = errors.Join(err, s.server.Close())
	}
	return err
}

// statements has the SQL of a guard's read and write. $1 is the row, $2 the token, $3 the value, $4 the version that the
// client read before. A statement returns a row if the guard accepts the operation.
type statements struct{ read, write string }

func (s *postgresStores) statements(guard chaos.Guard) statements {
	const present = ` RETURNING value, version`
	update := `UPDATE ` + s.table
	read := `SELECT value, version FROM ` + s.table + ` WHERE id = $1 AND $2::bigint IS NOT NULL`
	write := update + ` SET value = $3, version = version + 1 WHERE id = $1 AND $2::bigint IS NOT NULL AND $4::bigint IS NOT NULL`
	switch guard {
	case chaos.GuardCAS:
		return statements{read, write + ` AND version = $4` + present}
	case chaos.GuardMark:
		return statements{update + ` SET mark = $2 WHERE id = $1` + present, write + ` AND mark = $2` + present}
	}
	return statements{read, write + present}
}

func (s *postgresStores) New(ctx context.Context, guard chaos.Guard, value int) (chaos.Store, error) {
	if err := checkGuard(guard); err != nil {
		return nil, err
	}
	var id int64
	err := s.db.QueryRowContext(ctx, `INSERT INTO `+s.table+` (value) VALUES ($1) RETURNING id`, value).Scan(&id)
	if err != nil {
		return nil, fmt.Errorf("create a store in PostgreSQL: %w", err)
	}
	if guard.UsesTokens() {
		table := fence.SQL{Table: s.table, Key: "id", Mark: "mark", Columns: []string{"value"}}
		return chaos.NewFenced(guard, fencedRow{s.db, table, id}), nil
	}
	return postgresStore{stores: s, statements: s.statements(guard), guard: guard, id: id}, nil
}

// fencedRow is a number behind the guard for SQL of package fence.
type fencedRow struct {
	db    *sql.DB
	table fence.SQL
	id    int64
}

func (r fencedRow) Read(token redlock.Token) (value int, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), operationTimeout)
	defer cancel()
	err = r.table.Get(ctx, r.db, r.id, token, &value)
	return value, err
}

func (r fencedRow) Write(token redlock.Token, value int) error {
	ctx, cancel := context.WithTimeout(context.Background(), operationTimeout)
	defer cancel()
	return r.table.Set(ctx, r.db, r.id, token, value)
}

// postgresStore is one row, behind a guard that package fence does not offer.
type postgresStore struct {
	stores *postgresStores
	statements
	guard chaos.Guard
	id    int64
}

func (s postgresStore) Read(token redlock.Token) (chaos.Snapshot, error) {
	return s.run(s.read, token, chaos.Snapshot{}, s.id, token)
}

func (s postgresStore) Write(token redlock.Token, base chaos.Snapshot, value int) error {
	_, err := s.run(s.write, token, base, s.id, token, value, base.Version)
	return err
}

func (s postgresStore) run(statement string, token redlock.Token, base chaos.Snapshot, args ...any) (found chaos.Snapshot, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), operationTimeout)
	defer cancel()
	// On a single connection, because the pool repeats a statement whose connection breaks, even if it was carried out.
	conn, err := s.stores.db.Conn(ctx)
	if err != nil {
		return found, fmt.Errorf("the store in PostgreSQL: %w", err)
	}
	defer conn.Close()
	err = conn.QueryRowContext(ctx, statement, args...).Scan(&found.Value, &found.Version)
	if errors.Is(err, sql.ErrNoRows) {
		// The error shows what the row has now. That may have changed since the guard has refused.
		var mark int64
		err = conn.QueryRowContext(ctx, `SELECT mark, version FROM `+s.stores.table+` WHERE id = $1`, s.id).Scan(&mark, &found.Version)
		if err == nil {
			return chaos.Snapshot{}, chaos.StaleError(s.guard, token, base, mark, found.Version)
		}
	}
	if err != nil {
		return chaos.Snapshot{}, fmt.Errorf("the store in PostgreSQL: %w", err)
	}
	return found, nil
}
