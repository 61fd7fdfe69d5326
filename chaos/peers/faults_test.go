//go:build unix

package main

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/quorumlock/quorumlock/chaos/internal/live/cluster"
	"github.com/quorumlock/quorumlock/chaos/peers/internal/locks"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// A lock program ("peers lock") is a child process that acts as one client of another system's lock.
// The harness injects faults into that system's servers, so the program must keep replying during a
// fault, and must get the lock again afterward.
func TestLockProgramRecoversFromServerFaults(t *testing.T) {
	t.Parallel()
	for _, kind := range locks.All() {
		if kind.Servers == "redis" {
			continue // the harness starts these servers without this program
		}
		t.Run(kind.Name, func(t *testing.T) {
			t.Parallel()
			needServers(t, kind)
			c := startCluster(t, kind) // shared by the subtests, each of which heals its fault

			t.Run("clock", func(t *testing.T) { testClock(t, c, kind) })
			t.Run("pause", func(t *testing.T) {
				testLeaderFault(t, c, kind, (*cluster.Server).Pause, (*cluster.Server).Resume)
			})
			t.Run("kill", func(t *testing.T) {
				testLeaderFault(t, c, kind, (*cluster.Server).Kill, (*cluster.Server).Restart)
			})
			t.Run("restart", func(t *testing.T) { testRestart(t, c, kind) })
		})
	}
}

// testClock moves the servers' clocks an hour ahead during a lease of ten minutes. That frees only the
// postgres-row lock, because no other lease depends on those clocks.
func testClock(t *testing.T, c *cluster.Cluster, kind locks.Kind) {
	testenv.Compiler(t) // for the library that shifts a server's clock
	holder, rival := startPeers(t, "lock", kind.Name), startPeers(t, "lock", kind.Name)
	holder.open(t.Name(), 10*time.Minute, addrsOf(c))
	rival.open(t.Name(), 10*time.Minute, addrsOf(c))
	holder.awaitLock()
	beforeJump := rival.do("acquire")
	assert.False(t, beforeJump.Granted, "the lock is held")

	mustStepServerClocks(t, c, kind, time.Hour)

	afterJump := rival.do("acquire")
	leaseUsesServerClock := kind.Name == "postgres-row"
	assert.Equal(t, leaseUsesServerClock, afterJump.Granted, "whether the clock jump frees the lock")

	mustStepServerClocks(t, c, kind, -time.Hour) // restores the clocks for the next subtest
}

// mustStepServerClocks moves each server's clock by d. For etcd it requires a refusal instead, because
// the library that shifts a clock has no effect on a Go program.
func mustStepServerClocks(t *testing.T, c *cluster.Cluster, kind locks.Kind, d time.Duration) {
	t.Helper()
	for _, s := range c.Servers {
		_, err := s.StepClock(t.Context(), d)
		if kind.Servers == "etcd" {
			require.ErrorIs(t, err, masters.ErrUnsupported)
			require.ErrorContains(t, err, "Go program")
		} else {
			require.NoError(t, err)
		}
	}
}

// A serverAction injects or heals a fault.
type serverAction func(*cluster.Server, context.Context) error

// testLeaderFault pauses or kills the leader, or the only server, while a client holds the lock.
// The lock programs must still reply. If one waited for the server, the test would hang, because it
// heals the fault only after the replies.
func testLeaderFault(t *testing.T, c *cluster.Cluster, kind locks.Kind, inject, heal serverAction) {
	clients := []*program{startPeers(t, "lock", kind.Name), startPeers(t, "lock", kind.Name)}
	for _, client := range clients {
		client.open(t.Name(), time.Second, addrsOf(c))
	}
	clients[0].awaitLock()
	leader := c.Servers[0]
	if len(c.Servers) > 1 {
		leader = awaitLeader(t, c)
	}

	require.NoError(t, inject(leader, t.Context()))

	// ask requires a reply to each request, but that reply may be an error.
	requests := []string{"remaining", "extend", "acquire", "release", "acquire", "release"}
	for _, request := range requests {
		for i, client := range clients {
			sent := time.Now()
			client.ask(map[string]any{"do": request})
			t.Logf("client %d: %s: %s after %v", i, request,
				client.lines.Text(), time.Since(sent).Round(time.Millisecond))
		}
	}

	// A cluster stays available without its leader, even to a new client.
	if len(c.Servers) > 1 {
		late := startPeers(t, "lock", kind.Name)
		late.open(t.Name(), time.Second, addrsOf(c))
		clients = append(clients, late)
		requireEachGetsTheLock(clients)
	}

	require.NoError(t, heal(leader, t.Context()))
	requireEachGetsTheLock(clients)
}

// awaitLeader waits until the cluster has a leader, and returns it.
func awaitLeader(t *testing.T, c *cluster.Cluster) *cluster.Server {
	t.Helper()
	leader, err := c.Leader(t.Context())
	require.NoError(t, err)
	return leader
}

// requireEachGetsTheLock waits until each client has had the lock.
func requireEachGetsTheLock(clients []*program) {
	for _, client := range clients {
		client.awaitLock()
		// The release fails if it goes to a paused member, but then the lease expires.
		client.ask(map[string]any{"do": "release"})
	}
}

// requireGrantToNewClient checks that a new client gets the lock, and returns its token. If the lock
// has tokens, that token must be larger than the previous one.
func requireGrantToNewClient(t *testing.T, c *cluster.Cluster, kind locks.Kind, previous int64, when string) int64 {
	t.Helper()
	client := startPeers(t, "lock", kind.Name)
	begin := time.Now()
	client.open(t.Name(), time.Second, addrsOf(c))
	opened := time.Now()
	token := client.awaitLock().Token
	t.Logf("%s: opened after %v, granted after %v", when,
		opened.Sub(begin).Round(time.Millisecond), time.Since(opened).Round(time.Millisecond))

	if kind.Token {
		assert.Greater(t, token, previous, when)
	}
	client.ask(map[string]any{"do": "release"})
	return token
}

// testRestart kills the leader, a majority, and all servers. Tokens that keep growing show that the
// servers came back with their data.
func testRestart(t *testing.T, c *cluster.Cluster, kind locks.Kind) {
	const noToken = 0
	token := requireGrantToNewClient(t, c, kind, noToken, "at the start")

	// Kill and restart the current leader, once for each server.
	if len(c.Servers) > 1 {
		for range c.Servers {
			leader := awaitLeader(t, c)
			require.NoError(t, leader.Kill(t.Context()))
			token = requireGrantToNewClient(t, c, kind, token, "without the leader")
			require.NoError(t, leader.Restart(t.Context())) // after the next kill, the lock needs this server
		}
	}

	// Kill a majority or more, and restart those servers together.
	majority := len(c.Servers)/2 + 1
	for n := majority; n <= len(c.Servers); n++ {
		for _, s := range c.Servers[:n] {
			require.NoError(t, s.Kill(t.Context()))
		}
		var restarts errgroup.Group
		for _, s := range c.Servers[:n] {
			restarts.Go(func() error { return s.Restart(t.Context()) })
		}
		require.NoError(t, restarts.Wait())
		when := fmt.Sprintf("after %d of %d were killed", n, len(c.Servers))
		token = requireGrantToNewClient(t, c, kind, token, when)
	}
}
