package gocronlock_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/postgres"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/testproc"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/gocronlock"
)

var tokens = fence.PostgresTable("lock_tokens")

// A schedulerProcess is a scheduler in a process of its own. Its job adds a row to the table "runs", once.
type schedulerProcess struct {
	Masters  []string
	Database string
}

func (c schedulerProcess) run() error {
	locks, err := redlock.Connect(context.Background(), c.Masters)
	if err != nil {
		return err
	}
	db, err := sql.Open("postgres", c.Database)
	if err != nil {
		return err
	}
	s, err := gocron.NewScheduler(gocron.WithDistributedLocker(gocronlock.NewLocker(locks, 3*time.Second)))
	if err != nil {
		return err
	}

	result := make(chan error)
	task := gocron.NewTask(func(ctx context.Context) {
		result <- countRun(ctx, db)
		select {} // so that gocron starts no second run
	})
	_, err = s.NewJob(gocron.DurationJob(100*time.Millisecond), task,
		gocron.WithName("count"), gocron.WithSingletonMode(gocron.LimitModeReschedule))
	if err != nil {
		return err
	}
	s.Start()
	return <-result
}

// countRun is the job. It waits for the test, and then inserts a row in a guarded transaction.
func countRun(ctx context.Context, db *sql.DB) error {
	l, err := gocronlock.JobLock(ctx)
	if err != nil {
		return err
	}
	testproc.Reach("running") // blocks until the test calls Resume

	ctx = context.WithoutCancel(l.Context()) // like a request that has passed every check of its context
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := tokens.Guard(ctx, tx); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, "INSERT INTO runs VALUES ($1)", l.Token()); err != nil {
		return err
	}
	return tx.Commit()
}

// A scheduler's process is suspended in the middle of its job, and a second scheduler takes over and
// commits. When the first one continues, the guard must refuse its stale token.
func TestGuardRefusesAJobThatWasPaused(t *testing.T) {
	if _, err := postgres.Programs(); err != nil {
		testenv.Missing(t, err.Error())
	}
	server, err := postgres.Start(testenv.Bounded(t))
	require.NoError(t, err)
	defer server.Close()
	db, err := sql.Open("postgres", server.URL())
	require.NoError(t, err)
	defer db.Close()
	for _, statement := range []string{tokens.CreateStatement(), "CREATE TABLE runs (token bigint)"} {
		_, err = db.Exec(statement)
		require.NoError(t, err)
	}

	all := masterstest.Take(t, masterstest.ProcessOrEmbedded(t), 3, masters.AOFAlways)
	scheduler := schedulerProcess{Masters: masterstest.URLs(all, ""), Database: server.URL()}

	paused := testproc.Start(t, scheduler)
	paused.Await("running")
	paused.Pause() // SIGSTOP, so it cannot extend its lease

	successor := testproc.Start(t, scheduler)
	successor.Await("running") // once the paused job's lease has expired
	successor.Resume()         // lets it continue past "running"
	require.Empty(t, successor.Await(testproc.Finished), "the successor's error")

	paused.Resume()

	assert.Contains(t, paused.Await(testproc.Finished), fence.ErrStale.Error(), "the paused job's error")
	var runs int
	require.NoError(t, db.QueryRow("SELECT count(*) FROM runs").Scan(&runs))
	assert.Equal(t, 1, runs, "committed runs")
}
