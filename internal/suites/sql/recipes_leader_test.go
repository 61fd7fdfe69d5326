package sql_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/child"
	"github.com/quorumlock/quorumlock/internal/postgres"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func TestLeadWorkersLeadsAgainASecondAfterAnError(t *testing.T) {
	for _, failure := range []error{driver.ErrBadConn, fence.ErrStale, redlock.ErrNoQuorum, context.Canceled, context.DeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			start, terms := time.Now(), 0
			err := leadWorkers(t.Context(), redlocktest.New(t).Client, func(context.Context) error {
				if terms++; terms == 1 {
					return failure
				}
				return nil
			})
			if took := time.Since(start); err != nil || terms != 2 || took != time.Second {
				t.Errorf("after %q: got %v after %d terms and %v", failure, err, terms, took)
			}
		})
	}
}

func TestLeadWorkersReturnsOnShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		fail := func(context.Context) error { return driver.ErrBadConn }
		const timeout = time.Second / 2
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		start := time.Now()
		testenv.ErrorIs(t, leadWorkers(ctx, locks.Client, fail), context.DeadlineExceeded)
		if took := time.Since(start); took != timeout {
			t.Errorf("leadWorkers returned after %v, want %v", took, timeout)
		}

		time.AfterFunc(timeout, func() { locks.Close() })
		testenv.ErrorIs(t, leadWorkers(testenv.Bounded(t), locks.Client, fail), redlock.ErrClosed)
	})
}

func TestLeadWorkersResumesAfterRestartsOfPostgreSQLAndRedis(t *testing.T) {
	masterstest.Need(t, masters.Process)
	servers := masterstest.Start(t, masters.Config{Kind: masters.Process, N: 1, Dir: t.TempDir(), Persistence: masters.AOFAlways})
	database := newRestartablePostgres(t)
	db, err := sql.Open("pgx", database.dsn())
	must(t, err)
	defer db.Close()
	_, err = db.Exec(tokens.CreateStatement())
	must(t, err)
	ctx, stop := context.WithCancel(testenv.Bounded(t))
	defer stop()
	options, err := redlock.ParseURL(masterstest.URLs(servers, "")[0])
	must(t, err)
	master := redis.NewClient(options)
	defer master.Close()
	locks, err := redlock.New([]redis.UniversalClient{master}, redlock.WithTTL(2*time.Second))
	must(t, err)
	defer locks.Close()

	var working atomic.Bool
	worker := func(ctx context.Context) error {
		defer working.Store(false)
		for ; ; time.Sleep(10 * time.Millisecond) {
			if err := withItem(ctx, locks, db, "mug", noStatements); err != nil {
				return err
			}
			working.Store(true)
		}
	}
	var instance sync.WaitGroup
	instance.Go(func() { leadWorkers(ctx, locks, worker) })
	defer func() { stop(); instance.Wait() }()
	stopped := func() bool { return !working.Load() }
	testenv.Eventually(t, "the leader commits", working.Load)

	database.stop(t)
	testenv.Eventually(t, "the leader fails without PostgreSQL", stopped)
	database.start(t)
	testenv.Eventually(t, "the leader commits after PostgreSQL restarted", working.Load)

	must(t, servers[0].Kill(ctx))
	testenv.Eventually(t, "the leader fails without Redis", stopped)
	must(t, servers[0].Restart(ctx))
	testenv.Eventually(t, "the leader commits after Redis restarted", working.Load)
}

// A restartablePostgres keeps its data and its DSN across restarts.
type restartablePostgres struct {
	data   string
	link   string // to the folder of the socket, which changes with each start
	server *postgres.Server
}

func newRestartablePostgres(t *testing.T) *restartablePostgres {
	if _, err := postgres.Programs(); err != nil {
		testenv.Missing(t, err.Error())
	}
	dir, err := child.TempDir()
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	must(t, os.Chmod(dir, 0o711)) // the server may run as another user
	p := &restartablePostgres{data: filepath.Join(dir, "data"), link: filepath.Join(dir, "run")}
	p.start(t)
	return p
}

func (p *restartablePostgres) dsn() string {
	return strings.Replace(p.server.URL(), p.server.Config().Host, p.link, 1)
}

func (p *restartablePostgres) start(t *testing.T) {
	server, err := postgres.Open(testenv.Bounded(t), p.data)
	must(t, err)
	t.Cleanup(func() { server.Close() })
	must(t, os.Symlink(server.Config().Host, p.link))
	p.server = server
}

func (p *restartablePostgres) stop(t *testing.T) {
	must(t, errors.Join(p.server.Close(), os.Remove(p.link)))
}
