package redlock_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/redlock"
)

// timeToFollowName is the time within which a client notices that a host name points to another server.
const timeToFollowName = 12 * time.Second

// The targets that the host name can point to.
const (
	firstServer  = 0
	secondServer = 1
	noServer     = -1 // lookups fail
)

// The go-redis client is passed to New either as it is, or wrapped in a type that redlock does not know.
const plainClient, wrappedClient = false, true

// withMovableHostName runs a test in virtual time, with a started client whose only master has a
// host name. The name points to the first server until the test calls pointTo.
func withMovableHostName(
	t *testing.T, wrap bool, test func(t testing.TB, client *redlock.Client, pointTo func(server int32)),
) {
	// Without an append-only file, a new second server would look like a restart of the first.
	c := startCluster(t, masterstest.ProcessOrEmbedded(t), 2, masters.AOFEverysec)
	synctest.Test(t, func(t *testing.T) {
		var target atomic.Int32
		o, err := redlock.ParseURL("redis://master.test")
		require.NoError(t, err)
		o.Dialer = func(context.Context, string, string) (net.Conn, error) {
			if target.Load() == noServer {
				return nil, &net.DNSError{Err: "server misbehaving"}
			}
			conn, err := net.Dial("tcp", c.addrs()[target.Load()])
			return &distantConn{Conn: conn}, err
		}
		var master redis.UniversalClient = open(t, *o)
		if wrap {
			master = struct{ redis.UniversalClient }{master}
		}
		client := newClient(t, list(master), redlock.WithClock(clock.Runtime()))
		defer time.Sleep(10 * long) // until all connections have ended
		defer client.Close()

		require.NoError(t, client.Start(t.Context()))
		test(struct{ testing.TB }{t}, client, target.Store) // hides Deadline, which panics in virtual time
	})
}

func TestIdleClientFollowsAHostNameThereAndBack(t *testing.T) {
	withMovableHostName(t, plainClient, func(t testing.TB, client *redlock.Client, pointTo func(int32)) {
		mustAcquire(t, client, "lock") // only the first server has this key
		stateAfterMoveTo := func(server int32) redlock.State {
			pointTo(server)
			time.Sleep(timeToFollowName)
			status, err := client.Status(t.Context(), "lock")
			require.NoError(t, err)
			return status.State
		}

		assert.Equal(t, redlock.StateFree, stateAfterMoveTo(secondServer))
		assert.Equal(t, redlock.StateHeld, stateAfterMoveTo(firstServer))
	})
}

// The client's only master is its quorum. Even a busy client must follow the name to the second
// server, where the key does not exist, so that the lock appears to have expired.
func TestHolderLosesItsLockIfTheNamesOfAQuorumMove(t *testing.T) {
	withMovableHostName(t, plainClient, func(t testing.TB, client *redlock.Client, pointTo func(int32)) {
		l := mustAcquire(t, client, "lock")

		pointTo(secondServer)
		var err error
		for began := time.Now(); err == nil && time.Since(began) <= timeToFollowName; {
			err = l.Extend(t.Context())
			time.Sleep(time.Second / 2) // too short for the connection to become idle
		}

		require.ErrorIs(t, err, redlock.ErrExpired)
	})
}

func TestHolderKeepsItsLockWhileLookUpsFail(t *testing.T) {
	withMovableHostName(t, plainClient, func(t testing.TB, client *redlock.Client, pointTo func(int32)) {
		l := mustAcquire(t, client, "lock")

		pointTo(noServer)
		time.Sleep(3 * timeToFollowName)

		require.NoError(t, l.Extend(t.Context()))
		mustRelease(t, l)
	})
}

// A wrapped go-redis client stays connected to the first server, so Check must warn about the move.
func TestCheckReportsAMoveThatTheClientDoesNotFollow(t *testing.T) {
	withMovableHostName(t, wrappedClient, func(t testing.TB, client *redlock.Client, pointTo func(int32)) {
		pointTo(secondServer)
		time.Sleep(timeToFollowName)

		health, err := client.Check(t.Context())

		require.NoError(t, err)
		assertHasFinding(t, health.Masters[0], redlock.FindingMoved)
	})
}
