package resource

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/lib/pq"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/postgres"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// postgresStores keeps each store in a row of a PostgreSQL table. The guard is the WHERE clause of
// an UPDATE, so the check and the write are atomic regardless of client clocks and pauses.
type postgresStores struct {
	db     *sql.DB
	table  string
	server *postgres.Server // nil if externally managed
}

// StartPostgres returns a [Stores] backed by a new PostgreSQL server, which is shut down on Close.
// If PostgreSQL is not installed, the error wraps [masters.ErrUnsupported].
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

// OpenPostgres returns a [Stores] backed by a new table in the existing database at url.
func OpenPostgres(ctx context.Context, url string) (Stores, error) {
	config, err := pq.NewConfig(url)
	if err != nil { // do not return err, which may contain a password
		return nil, errors.New("the PostgreSQL URL is invalid, or lib/pq rejects one of the PG* environment variables")
	}
	return openPostgres(ctx, config, nil)
}

// openPostgres connects to the database and creates a table for this run's stores.
func openPostgres(ctx context.Context, config pq.Config, server *postgres.Server) (_ *postgresStores, err error) {
	// READ COMMITTED is enough for the WHERE clause. The database may default to a stricter
	// isolation level, under which one of two concurrent UPDATEs would fail.
	if config.Runtime == nil {
		config.Runtime = map[string]string{}
	}
	config.Runtime["default_transaction_isolation"] = "read committed"
	connector, err := pq.NewConnectorConfig(config)
	if err != nil {
		return nil, err
	}
	s := &postgresStores{db: sql.OpenDB(connector), server: server}
	// Pick a table name unique to this run.
	const nameQuery = `SELECT 'quorumlock_chaos_' || replace(gen_random_uuid()::text, '-', '')`
	err = s.db.QueryRowContext(ctx, nameQuery).Scan(&s.table)
	if err == nil {
		_, err = s.db.ExecContext(ctx, `CREATE TABLE `+s.table+` (
			id          bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
			value       bigint NOT NULL,
			version     bigint NOT NULL DEFAULT 0, -- the number of writes
			mark        bigint NOT NULL DEFAULT 0, -- the last token that the guard has recorded
			mark_holder VARCHAR(40)                -- that token's holder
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

// statements holds the SQL for a guard's read and write. $1 is the row ID, $2 the token, $3 the
// value, and $4 the version the client read earlier. Each statement returns a row if the guard
// accepts the operation.
type statements struct{ read, write string }

func (s *postgresStores) statements(guard chaos.Guard) statements {
	const returning = ` RETURNING value, version`
	update := `UPDATE ` + s.table
	// The IS NOT NULL conditions are always true. They reference the parameters that a guard may
	// not need, so that all guards take the same arguments.
	read := `SELECT value, version FROM ` + s.table + ` WHERE id = $1 AND $2::bigint IS NOT NULL`
	write := update + ` SET value = $3, version = version + 1 WHERE id = $1 AND $2::bigint IS NOT NULL AND $4::bigint IS NOT NULL`
	switch guard {
	case chaos.GuardCAS:
		return statements{read, write + ` AND version = $4` + returning}
	case chaos.GuardMark:
		return statements{update + ` SET mark = $2 WHERE id = $1` + returning, write + ` AND mark = $2` + returning}
	}
	return statements{read, write + returning}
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

// A fencedRow is an integer protected by a [fence.SQL].
type fencedRow struct {
	db    *sql.DB
	table fence.SQL
	id    int64
}

func (r fencedRow) Read(ctx context.Context, token redlock.Token) (value int, err error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	err = r.table.Get(ctx, r.db, r.id, token, &value)
	return value, err
}

func (r fencedRow) Write(ctx context.Context, token redlock.Token, value int) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	return r.table.Set(ctx, r.db, r.id, token, value)
}

// A postgresStore is a row protected by a guard that package fence does not provide.
type postgresStore struct {
	stores *postgresStores
	statements
	guard chaos.Guard
	id    int64
}

func (s postgresStore) Read(ctx context.Context, token redlock.Token) (chaos.Snapshot, error) {
	return s.run(ctx, s.read, token, chaos.Snapshot{}, s.id, token)
}

func (s postgresStore) Write(ctx context.Context, token redlock.Token, base chaos.Snapshot, value int) error {
	_, err := s.run(ctx, s.write, token, base, s.id, token, value, base.Version)
	return err
}

// run executes a guarded statement without retrying it. A statement that returns no row was refused
// by the guard, which run reports with [chaos.StaleError].
func (s postgresStore) run(ctx context.Context, statement string, token redlock.Token, base chaos.Snapshot, args ...any) (found chaos.Snapshot, err error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	// Use a dedicated connection. The pool would retry the statement on a broken connection, even
	// if it had already been executed.
	conn, err := s.stores.db.Conn(ctx)
	if err != nil {
		return found, fmt.Errorf("PostgreSQL store: %w", err)
	}
	defer conn.Close()
	err = conn.QueryRowContext(ctx, statement, args...).Scan(&found.Value, &found.Version)
	if errors.Is(err, sql.ErrNoRows) {
		// Report the row's current state, which may have changed since the guard refused.
		var mark int64
		query := `SELECT mark, version FROM ` + s.stores.table + ` WHERE id = $1`
		err = conn.QueryRowContext(ctx, query, s.id).Scan(&mark, &found.Version)
		if err == nil {
			return chaos.Snapshot{}, chaos.StaleError(s.guard, token, base, mark, found.Version)
		}
	}
	if err != nil {
		return chaos.Snapshot{}, fmt.Errorf("PostgreSQL store: %w", err)
	}
	return found, nil
}
