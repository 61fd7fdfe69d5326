package gocronlock_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/postgres"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testproc"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/gocronlock"
)

var tokens = fence.PostgresTable("lock_tokens")

// A counter is a scheduler in a process of its own. Its job adds a row to the table "runs", once.
type counter struct {
	Masters  []string
	Database string
}

func (c counter) run() error {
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
	_, err = s.NewJob(gocron.DurationJob(100*time.Millisecond), task, gocron.WithName("count"), gocron.WithSingletonMode(gocron.LimitModeReschedule))
	if err != nil {
		return err
	}
	s.Start()
	return <-result
}

func countRun(ctx context.Context, db *sql.DB) error {
	l, err := gocronlock.JobLock(ctx)
	if err != nil {
		return err
	}
	testproc.Reach("running")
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

func TestGuardRefusesAJobThatWasPaused(t *testing.T) {
	if _, err := postgres.Programs(); err != nil {
		testenv.Missing(t, err.Error())
	}
	server, err := postgres.Start(testenv.Bounded(t))
	must(t, err)
	defer server.Close()
	db, err := sql.Open("postgres", server.URL())
	must(t, err)
	defer db.Close()
	for _, statement := range []string{tokens.CreateStatement(), "CREATE TABLE runs (token bigint)"} {
		_, err = db.Exec(statement)
		must(t, err)
	}
	c := counter{masterstest.URLs(masterstest.Take(t, masterstest.ProcessOrEmbedded(t), 3, masters.AOFAlways), ""), server.URL()}

	paused := testproc.Start(t, c)
	paused.Await("running")
	paused.Pause()
	successor := testproc.Start(t, c)
	successor.Await("running") // beside the paused job
	successor.Resume()
	if failure := successor.Await(testproc.Finished); failure != "" {
		t.Fatalf("the successor has failed: %s", failure)
	}
	paused.Resume()
	if failure := paused.Await(testproc.Finished); !strings.Contains(failure, fence.ErrStale.Error()) {
		t.Errorf("the guard has not refused the paused job: %q", failure)
	}
	var runs int
	must(t, db.QueryRow("SELECT count(*) FROM runs").Scan(&runs))
	if runs != 1 {
		t.Errorf("%d runs have committed", runs)
	}
}
