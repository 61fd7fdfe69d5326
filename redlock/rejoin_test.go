package redlock_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/goredis"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// These tests check that the client finds the signs of data loss on real servers. The tests of the
// delay itself run in virtual time, in internal/simtest/rejoin_test.go.

// requireDelay requires that an attempt fails because of a delay with this cause.
func requireDelay(t *testing.T, client *redlock.Client, cause rejoin.Cause) {
	t.Helper()
	_, err := client.TryAcquire(bounded(t), "lock")
	requireOnlyError(t, err, redlock.ErrNoQuorum)
	delay, found := errors.AsType[rejoin.Delay](err)
	require.True(t, found, "no delay in: %v", err)
	assert.Equal(t, cause, delay.Cause, "cause of: %v", err)
}

// onOneServer runs test on a new server for each kind of go-redis client. newClient returns a client
// that has not been started.
func onOneServer(t *testing.T, p masters.Persistence, test func(*testing.T, *cluster, func() *redlock.Client)) {
	for name, build := range goredis.Kinds {
		t.Run(name, func(t *testing.T) {
			c := startCluster(t, masters.Process, 1, p)
			test(t, c, func() *redlock.Client {
				master := build(redis.Options{Addr: c.addrs()[0]})
				t.Cleanup(func() { transport.Unwrap(master).Close() })
				return unstartedClient(t, list(master))
			})
		})
	}
}

// restartFirst kills the first master and starts it again.
func (c *cluster) restartFirst() {
	c.kill(0)
	c.restart(0)
}

func TestAcquireIsRefusedAfterOneRedisRestarts(t *testing.T) {
	onOneServer(t, masters.NoPersistence, func(t *testing.T, c *cluster, newClient func() *redlock.Client) {
		client := newClient()
		mustAcquire(t, client, "held")

		c.restartFirst()

		requireDelay(t, client, rejoin.Restarted)
	})
}

// A container without a volume gets an empty folder with each restart.
func TestAcquireIsRefusedAfterARestartWithoutTheDataFolder(t *testing.T) {
	onOneServer(t, masters.AOFAlways, func(t *testing.T, c *cluster, newClient func() *redlock.Client) {
		client := newClient()
		mustAcquire(t, client, "held")

		masterstest.RestartInEmptyFolder(t, c.masters[0])

		requireDelay(t, client, rejoin.FoundNoFile)
		mustTryAcquire(t, bounded(t), newClient(), "free") // to a new client, it is a new server
	})
}

// The server then reports a negative uptime.
func TestAcquireIsRefusedIfTheClockStepsBackAfterTheRestart(t *testing.T) {
	masterstest.NeedClock(t, masters.Process)
	onOneServer(t, masters.NoPersistence, func(t *testing.T, c *cluster, newClient func() *redlock.Client) {
		client := newClient()
		mustAcquire(t, client, "held")
		c.restartFirst()

		_, err := c.masters[0].StepClock(bounded(t), -time.Hour)

		require.NoError(t, err)
		requireDelay(t, client, rejoin.Restarted)
	})
}

func TestAcquireSucceedsAfterARestartWithAnAppendOnlyFile(t *testing.T) {
	onOneServer(t, masters.AOFEverysec, func(t *testing.T, c *cluster, newClient func() *redlock.Client) {
		client := newClient()
		mustAcquire(t, client, "held")

		c.restartFirst()

		mustTryAcquire(t, bounded(t), client, "lock")
	})
}

// The file that the operator enables does not have the lost locks.
func TestAcquireIsRefusedIfTheFileIsEnabledAfterTheRestart(t *testing.T) {
	c := startServers(t, 1)
	client := c.connect()
	c.restartFirst()

	c.run("CONFIG SET appendonly yes")
	c.awaitRewrite()

	requireDelay(t, client, rejoin.Rewritten)
}

func TestAcquireWaitsAtMostAMinuteForAMasterThatRewritesItsFileAfterARestart(t *testing.T) {
	c := startCluster(t, masters.Process, 1, masters.AOFAlways)
	client := c.connect() // its TTL is much longer
	c.restartFirst()
	defer c.kill(0) // keeps it out of the pool
	c.run("BGREWRITEAOF")
	c.awaitRewrite()

	_, err := client.TryAcquire(bounded(t), "lock")

	var delay *redlock.RejoinError
	require.ErrorAs(t, err, &delay)
	assert.LessOrEqual(t, delay.Left, time.Minute)
	assert.ErrorContains(t, delay, "may have restarted without an append-only file")
}

// awaitRewrite waits until the first master has rewritten its append-only file.
func (c *cluster) awaitRewrite() {
	eventually(c.t, "the file is rewritten", func() bool {
		return c.direct[0].InfoMap(bounded(c.t), "persistence").Item("Persistence", "aof_last_rewrite_time_sec") != "-1"
	})
}

func TestAcquireSucceedsAfterARestartIfInfoIsRefused(t *testing.T) {
	onOneServer(t, masters.NoPersistence, func(t *testing.T, c *cluster, newClient func() *redlock.Client) {
		client := newClient()
		mustAcquire(t, client, "held")

		c.restartFirst()
		c.run("ACL SETUSER default -info")

		mustTryAcquire(t, bounded(t), client, "lock")
	})
}

// The server has an eviction policy, but no limit until the client is running. The eviction is over,
// and the limit is gone again, before the client's next request.
func TestAcquireIsRefusedRightAfterAnEviction(t *testing.T) {
	onOneServer(t, masters.NoPersistence, func(t *testing.T, c *cluster, newClient func() *redlock.Client) {
		c.run("CONFIG SET maxmemory-policy volatile-lru")
		client := newClient()
		mustAcquire(t, client, "held")

		c.run("CONFIG SET maxmemory 1")
		eventually(t, "the lock is evicted", func() bool { return c.held("held") == 0 })
		c.run("CONFIG SET maxmemory 0")

		requireDelay(t, client, rejoin.Evicted)
		mustTryAcquire(t, bounded(t), newClient(), "lock") // a new client sees a server with room
	})
}

func TestFirstRequestOfAClientFindsAFullCache(t *testing.T) {
	onOneServer(t, masters.NoPersistence, func(t *testing.T, c *cluster, newClient func() *redlock.Client) {
		c.run("CONFIG SET maxmemory-policy allkeys-lru")
		c.run("CONFIG SET maxmemory 16mb")
		for i := range 200 {
			masterstest.Do(t, c.masters[0].Client(), "SET", fmt.Sprint("page:", i), strings.Repeat("x", 100_000))
		}
		c.run("CONFIG SET maxmemory 17mb") // nearly full, but the client causes no eviction

		requireDelay(t, newClient(), rejoin.Watching)
	})
}

// The script of a client without a connection of its own always runs INFO twice.
func TestAcquireRunsNoExtraCommandOnAMasterThatCannotEvict(t *testing.T) {
	const locks = 100
	onOneServer(t, masters.AOFEverysec, func(t *testing.T, c *cluster, newClient func() *redlock.Client) {
		infoCallsPerLock := func(opts ...redlock.Option) (n int) {
			client := newClient()
			c.run("CONFIG RESETSTAT")
			for i := range locks {
				mustAcquire(t, client, fmt.Sprint(len(opts), i), opts...)
			}
			stats := c.direct[0].InfoMap(bounded(t), "commandstats").Item("Commandstats", "cmdstat_info")
			_, err := fmt.Sscanf(stats, "calls=%d", &n)
			require.NoError(t, err)
			return n / locks // rounds off the few that identify a connection
		}

		assert.Equal(t, infoCallsPerLock(redlock.WithRejoinDelay(0)), infoCallsPerLock())
	})
}

func TestEmbeddedMastersReportDataLoss(t *testing.T) {
	t.Run("restart", func(t *testing.T) {
		c := startCluster(t, embedded.Kind, 1, masters.NoPersistence)
		client := c.connect()

		c.restartFirst()

		requireDelay(t, client, rejoin.Restarted)
	})
	t.Run("eviction", func(t *testing.T) {
		c := startCluster(t, embedded.Kind, 1, masters.NoPersistence)
		mustAcquire(t, c.client(), "lock")

		_, err := c.masters[0].Evict(bounded(t), "volatile-lru", "lock")

		require.NoError(t, err)
		requireDelay(t, c.client(), rejoin.Watching)
	})
}

func TestMemoryMastersReportDataLoss(t *testing.T) {
	for cause, lose := range map[rejoin.Cause]func(*fake.Master){
		rejoin.Restarted: (*fake.Master).RestartEmpty,
		rejoin.Evicted:   (*fake.Master).Evict,
	} {
		m, client := clientInMemory(t)
		mustAcquire(t, client, "held")

		for _, master := range m.masters {
			lose(master)
		}

		requireDelay(t, client, cause)
		m.clock.Advance(redlock.DefaultTTL + time.Second)
		mustTryAcquire(t, bounded(t), client, "lock")
	}
}
