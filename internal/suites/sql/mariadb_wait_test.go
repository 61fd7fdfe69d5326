package sql_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// blockedOnMariaDB starts a server on which a paused holder has locked the row of the lock "a", and invoice1. It
// returns the paused transaction, and the next holder's context.
func blockedOnMariaDB(t *testing.T, settings string, flags ...string) (_ tokenTable, paused *sql.Tx, next context.Context) {
	s := setup{driver: "mysql", dsn: mariaWith(t, flags...) + "?innodb_snapshot_isolation=OFF&" + settings, guard: fence.MySQL(invoices)}
	d := openTokenTable(t, s, mysqlTokens)
	first, _ := d.takeOver(d.ctx, "a")
	require.NoError(t, d.guardAndCommit(first))
	paused = d.begin(readWrite)
	require.NoError(t, d.tokens.Guard(first, paused))
	d.writeTotal(paused, writtenTotal)
	next, _ = d.takeOver(d.ctx, "a")
	return d, paused, next
}

// serverStatus returns one of the server's counters.
func (d tokenTable) serverStatus(name string) (n int) {
	require.NoError(d, d.db.QueryRowContext(d.ctx, `SHOW GLOBAL STATUS LIKE '`+name+`'`).Scan(new(string), &n))
	return n
}

// The session's own timeout is longer than a test may take.
func TestCanceledGuardStopsWaitingOnMariaDB(t *testing.T) {
	t.Parallel()
	d, _, next := blockedOnMariaDB(t, "innodb_lock_wait_timeout=100000")
	rows := fence.MySQL(invoices)
	for name, call := range map[string]func(context.Context) error{
		"Transact": func(ctx context.Context) error { return d.tokens.Transact(ctx, d.db, sqlWork(noSessionWork)) },
		"Guard":    d.guardAndCommit,
		"Get": func(ctx context.Context) error {
			return rows.Get(ctx, d.db, invoice1, holderToken, new(string), new(int))
		},
		"Set": func(ctx context.Context) error { return rows.Set(ctx, d.db, invoice1, holderToken, "sent", 1) },
	} {
		ctx, cancel := context.WithCancel(next)
		result := make(chan error)
		go func() { result <- call(ctx) }()
		d.awaitWaitingTransaction()

		cancel()

		assert.ErrorIs(t, <-result, context.Canceled, name)
		testenv.Eventually(t, name+" stops waiting", func() bool { return d.serverStatus("Innodb_row_lock_current_waits") == 0 })
	}
}

func TestGuardWaitsForSeveralStepsOnMariaDB(t *testing.T) {
	t.Parallel()
	d, paused, next := blockedOnMariaDB(t, "innodb_lock_wait_timeout=100000")
	var total int
	result := make(chan error)
	go func() {
		result <- d.tokens.Transact(next, d.db, func(_ context.Context, tx *sql.Tx) error {
			return tx.QueryRow(`SELECT total FROM invoice WHERE id = 1`).Scan(&total)
		})
	}()
	testenv.Eventually(t, "the second step", func() bool { return d.serverStatus("Innodb_row_lock_waits") >= 2 })

	require.NoError(t, paused.Commit())

	require.NoError(t, <-result)
	assert.Equal(t, writtenTotal, total, "the steps must not have taken a snapshot")
}

func TestGuardWaitsAsLongAsTheSessionAllowsOnMariaDB(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		settings string
		flags    []string
		steps    int
	}{
		"a timeout for rows":           {settings: "innodb_lock_wait_timeout=4", steps: 3},
		"a timeout for statements":     {settings: "max_statement_time=4", steps: 3},
		"a timeout that rolls it back": {settings: "innodb_lock_wait_timeout=4", flags: []string{"--innodb-rollback-on-timeout"}, steps: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, _, next := blockedOnMariaDB(t, tt.settings, tt.flags...)
			began := time.Now()

			err := d.guardAndCommit(next)

			assert.ErrorContains(t, err, "Error 1205")
			assert.Greater(t, time.Since(began), 3500*time.Millisecond)
			assert.Equal(t, tt.steps, d.serverStatus("Innodb_row_lock_waits"))
		})
	}
}

// Each step inserts the row of "0", and takes it back.
func TestWaitingGuardBlocksNoOtherLockOnMariaDB(t *testing.T) {
	t.Parallel()
	d, paused, next := blockedOnMariaDB(t, "innodb_lock_wait_timeout=100000")
	both, _ := d.takeOver(next, "0")
	result := make(chan error)
	go func() { result <- d.guardAndCommit(both) }()
	testenv.Eventually(t, "the second step", func() bool { return d.serverStatus("Innodb_row_lock_waits") >= 2 })

	assert.NoError(t, d.guardAndCommit(withLocks(d.ctx, holderToken, "1")))

	require.NoError(t, paused.Commit())
	assert.NoError(t, <-result)
}

func TestGuardWaitsOnlyOnceForALockedTableOnMariaDB(t *testing.T) {
	t.Parallel()
	d := openTokenTable(t, setup{driver: "mysql", dsn: mariaDSN(t) + "?lock_wait_timeout=3"}, mysqlTokens)
	backup := d.begin(readWrite)
	mustExec(t, backup, `FLUSH TABLES WITH READ LOCK`)
	defer mustExec(t, backup, `UNLOCK TABLES`)

	err := d.guardAndCommit(withLocks(d.ctx, holderToken, "a"))

	assert.ErrorContains(t, err, "Error 1205")
	assert.Equal(t, 1, d.serverStatus("Com_stmt_execute"), "attempts")
}
