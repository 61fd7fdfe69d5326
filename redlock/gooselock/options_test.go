package gooselock_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/lib/pq"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gooselock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A wrapper hides all methods of a driver's connections that are not required, as the plainest tracing library would.
type wrapper struct{ driver.Connector }

func (w wrapper) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := w.Connector.Connect(ctx)
	return struct{ driver.Conn }{conn}, err
}

// drivers returns what may be behind a *sql.DB.
func drivers(t *testing.T, url string) map[string]driver.Connector {
	pool, err := pgxpool.New(context.Background(), strings.Replace(url, "binary_parameters=yes", "default_query_exec_mode=exec", 1)+" pool_max_conns=30")
	must(t, err)
	t.Cleanup(pool.Close)
	libpq, err := pq.NewConnector(url)
	must(t, err)
	return map[string]driver.Connector{"pq": libpq, "pgx": stdlib.GetConnector(*pool.Config().ConnConfig), "pgxpool": stdlib.GetPoolConnector(pool)}
}

// A loss is a migration that loses its lock, and then tries to write to the table "written".
type loss struct {
	name    string
	sql     string                                                   // loses the lock while it sleeps
	inTx    func(ctx context.Context, tx *sql.Tx, lose func()) error // or calls lose
	options []goose.ProviderOption
}

const (
	write = "INSERT INTO written VALUES (1);\n"
	sleep = "SELECT pg_sleep(3600);\n"
)

// around returns a Go migration that ignores all errors, and loses its lock between two statements.
func around(before, after string) func(context.Context, *sql.Tx, func()) error {
	return func(ctx context.Context, tx *sql.Tx, lose func()) error {
		for statement := range strings.Lines(before) {
			tx.ExecContext(ctx, statement)
		}
		lose()
		for statement := range strings.Lines(after) {
			tx.ExecContext(ctx, statement)
		}
		return nil
	}
}

var losses = []loss{
	{name: "SQL", sql: "-- +goose Up\n" + write + sleep},
	{name: "NO TRANSACTION", sql: "-- +goose NO TRANSACTION\n-- +goose Up\n" + sleep + write},
	{name: "WithIsolateDDL", sql: "-- +goose Up\n" + sleep + write, options: []goose.ProviderOption{goose.WithIsolateDDL(true)}},
	{name: "Go", inTx: around(write, write)},
	{name: "WithDisableVersioning", inTx: around(write, ""), options: []goose.ProviderOption{goose.WithDisableVersioning(true)}},
	{name: "a savepoint", inTx: around(write+"SAVEPOINT s\nSELECT 1/0", "ROLLBACK TO s")},
	{name: "another role and its own COMMIT", inTx: around("SET LOCAL ROLE pg_monitor", "COMMIT\n"+write)},
	{name: "open rows", inTx: func(ctx context.Context, tx *sql.Tx, lose func()) error {
		if _, err := tx.ExecContext(ctx, write); err != nil {
			return err
		}
		rows, err := tx.QueryContext(ctx, "SELECT generate_series(1, 10)")
		if err != nil {
			return err
		}
		defer rows.Close()
		for lose(); rows.Next(); {
		}
		return nil
	}},
}

func TestSessionLockLetsNothingCommitAfterALoss(t *testing.T) {
	url := start(t)
	admin := open(t, url)
	_, err := admin.Exec("CREATE TABLE written (n int)")
	must(t, err)
	all := drivers(t, url)
	all["wrapped pq"], all["wrapped pgxpool"] = wrapper{all["pq"]}, wrapper{all["pgxpool"]}
	run := func(t *testing.T, all map[string]driver.Connector) {
		for name, connector := range all {
			for _, l := range losses {
				t.Run(name+"/"+l.name, func(t *testing.T) { l.test(t, admin, sql.OpenDB(connector)) })
			}
		}
	}
	t.Run("direct", func(t *testing.T) { run(t, all) })
	t.Run("PgBouncer", func(t *testing.T) { run(t, drivers(t, startPooler(t, url))) })
}

func (l loss) test(t *testing.T, admin, db *sql.DB) {
	defer db.Close()
	db.SetMaxIdleConns(0) // as stdlib.OpenDBFromPool does
	locks := redlocktest.New(t)
	locker := &spy{SessionLocker: gooselock.New(locks.Client, "k", db, redlock.WithTTL(time.Hour))}
	options := append([]goose.ProviderOption{goose.WithSessionLocker(locker), goose.WithDisableGlobalRegistry(true)}, l.options...)
	files := fstest.MapFS{"2_next.sql": {Data: []byte("-- +goose Up\n" + write)}}
	if l.inTx == nil {
		files["1_first.sql"] = &fstest.MapFile{Data: []byte(l.sql)}
	} else {
		lose := func() {
			locks.Expire("k")
			for ctx := testenv.Bounded(t); ctx.Err() == nil && !locker.ended(); {
				time.Sleep(time.Millisecond)
			}
		}
		step := &goose.GoFunc{RunTx: func(ctx context.Context, tx *sql.Tx) error { return l.inTx(ctx, tx, lose) }}
		options = append(options, goose.WithGoMigrations(goose.NewGoMigration(1, step, nil)))
	}
	p, err := goose.NewProvider(goose.DialectPostgres, db, files, options...)
	must(t, err)
	var migrating sync.WaitGroup
	ctx := testenv.Bounded(t)
	migrating.Go(func() { _, err = p.Up(ctx) })
	if l.inTx == nil {
		testenv.Eventually(t, "the statement runs", func() (runs bool) {
			must(t, admin.QueryRow("SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep'").Scan(&runs))
			return runs
		})
		locks.Expire("k")
	}
	migrating.Wait()
	must(t, ctx.Err())
	testenv.ErrorIs(t, err, redlock.ErrExpired)
	var committed int
	must(t, db.QueryRow("SELECT count(*) FROM written").Scan(&committed))
	if committed > 0 {
		t.Errorf("%d rows were committed without the lock", committed)
	}
	_, err = admin.Exec("DELETE FROM written; DROP TABLE IF EXISTS goose_db_version")
	must(t, err)
}

// A spy knows the connection that goose has locked.
type spy struct {
	lock.SessionLocker
	conn *sql.Conn
}

func (s *spy) SessionLock(ctx context.Context, conn *sql.Conn) error {
	s.conn = conn
	return s.SessionLocker.SessionLock(ctx, conn)
}

// ended reports whether the locker has ended the session.
func (s *spy) ended() bool { return s.conn.Raw(func(any) error { return nil }) != nil }

// otherDatabase is a driver for a database that does not understand PostgreSQL's statements.
type otherDatabase struct {
	driver.Connector
	driver.Conn
}

var errSyntax = errors.New("no such function")

func (d otherDatabase) Connect(context.Context) (driver.Conn, error) { return d, nil }
func (otherDatabase) Prepare(string) (driver.Stmt, error)            { return nil, errSyntax }
func (otherDatabase) Close() error                                   { return nil }

func TestSessionLockRefusesAnotherDatabase(t *testing.T) {
	locks, db := redlocktest.New(t), sql.OpenDB(otherDatabase{})
	defer db.Close()
	conn, err := db.Conn(t.Context())
	must(t, err)
	defer conn.Close()
	testenv.ErrorIs(t, gooselock.New(locks.Client, "k", db).SessionLock(t.Context(), conn), errSyntax)
	testenv.Eventually(t, "the lock is free", func() bool { return !locks.Held("k") })
}

// goose gives a Go migration without a transaction the whole *sql.DB, so only its context can stop it.
func TestDoStopsAGoMigrationWithoutATransaction(t *testing.T) {
	locks, db := redlocktest.New(t), open(t, start(t))
	step := &goose.GoFunc{RunDB: func(ctx context.Context, _ *sql.DB) error {
		locks.Expire("k")
		<-ctx.Done()
		return nil
	}}
	p, err := goose.NewProvider(goose.DialectPostgres, db, nil,
		goose.WithDisableGlobalRegistry(true), goose.WithGoMigrations(goose.NewGoMigration(1, step, nil)))
	must(t, err)
	testenv.ErrorIs(t, locks.Do(testenv.Bounded(t), "k", func(ctx context.Context, _ *redlock.Lock) error {
		_, err := p.Up(ctx)
		return err
	}), redlock.ErrExpired)
	if version, err := p.GetDBVersion(t.Context()); version != 0 || err != nil {
		t.Errorf("the version is %d: %v", version, err)
	}
}
