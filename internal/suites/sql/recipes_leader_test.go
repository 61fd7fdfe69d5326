package sql_test

import (
	"context"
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
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/postgres"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// leadWorkers, the manual's recipe in recipes_test.go, becomes the leader and calls a function. Each such
// call is a term. If a term fails, leadWorkers waits for a second and rejoins the election.

func TestLeadWorkersLeadsAgainASecondAfterAnError(t *testing.T) {
	tests := map[string]error{
		"a broken connection": driver.ErrBadConn,
		"a stale token":       fence.ErrStale,
		"no quorum":           redlock.ErrNoQuorum,
		// These are not a shutdown, because the caller's own context is not done.
		"a canceled worker":  context.Canceled,
		"a worker's timeout": context.DeadlineExceeded,
	}
	for name, failure := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start, terms := time.Now(), 0
				failOnce := func(context.Context) error {
					terms++
					if terms == 1 {
						return failure
					}
					return nil
				}

				err := leadWorkers(t.Context(), redlocktest.New(t).Client, failOnce)

				assert.NoError(t, err)
				assert.Equal(t, 2, terms, "terms")
				assert.Equal(t, time.Second, time.Since(start), "delay")
			})
		})
	}
}

func TestLeadWorkersReturnsOnShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		fail := func(context.Context) error { return driver.ErrBadConn }
		const timeout = time.Second / 2 // during the delay before the next term
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()

		// It returns as soon as its context is done.
		start := time.Now()
		err := leadWorkers(ctx, locks.Client, fail)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		assert.Equal(t, timeout, time.Since(start))

		// It also returns if the client is closed.
		time.AfterFunc(timeout, func() { locks.Close() })
		err = leadWorkers(testenv.Bounded(t), locks.Client, fail)
		require.ErrorIs(t, err, redlock.ErrClosed)
	})
}

// leadWorkers is called only once, so commits can resume after an outage only if it retries by itself.
func TestLeadWorkersResumesAfterPostgreSQLAndRedisRestart(t *testing.T) {
	masterstest.Need(t, masters.Process)
	config := masters.Config{Kind: masters.Process, N: 1, Dir: t.TempDir(), Persistence: masters.AOFAlways}
	servers := masterstest.Start(t, config)
	database := newRestartablePostgres(t)
	db := openDB(t, "pgx", database.dsn())
	mustExec(t, db, tokens.CreateStatement())

	ctx, stop := context.WithCancel(testenv.Bounded(t))
	defer stop()
	options, err := redlock.ParseURL(masterstest.URLs(servers, "")[0])
	require.NoError(t, err)
	master := redis.NewClient(options)
	defer master.Close()
	locks, err := redlock.New([]redis.UniversalClient{master}, redlock.WithTTL(2*time.Second))
	require.NoError(t, err)
	defer locks.Close()

	// The leader commits transactions in a loop. working is true from its first commit until it fails.
	var working atomic.Bool
	worker := func(ctx context.Context) error {
		defer working.Store(false)
		for {
			if err := withItem(ctx, locks, db, "mug", noStatements); err != nil {
				return err
			}
			working.Store(true)
			time.Sleep(10 * time.Millisecond)
		}
	}
	var instance sync.WaitGroup
	instance.Go(func() { leadWorkers(ctx, locks, worker) })
	defer func() {
		stop()
		instance.Wait()
	}()
	stopped := func() bool { return !working.Load() }
	testenv.Eventually(t, "the leader commits", working.Load)

	database.stop(t)
	testenv.Eventually(t, "the leader fails without PostgreSQL", stopped)
	database.start(t)
	testenv.Eventually(t, "the leader commits after PostgreSQL restarted", working.Load)

	require.NoError(t, servers[0].Kill(ctx))
	testenv.Eventually(t, "the leader fails without Redis", stopped)
	require.NoError(t, servers[0].Restart(ctx))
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
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	require.NoError(t, os.Chmod(dir, 0o711)) // the server may run as another user

	p := &restartablePostgres{data: filepath.Join(dir, "data"), link: filepath.Join(dir, "run")}
	p.start(t)
	return p
}

func (p *restartablePostgres) dsn() string {
	return strings.Replace(p.server.URL(), p.server.Config().Host, p.link, 1)
}

func (p *restartablePostgres) start(t *testing.T) {
	server, err := postgres.Open(testenv.Bounded(t), p.data)
	require.NoError(t, err)
	t.Cleanup(func() { server.Close() })
	require.NoError(t, os.Symlink(server.Config().Host, p.link))
	p.server = server
}

func (p *restartablePostgres) stop(t *testing.T) {
	require.NoError(t, errors.Join(p.server.Close(), os.Remove(p.link)))
}
