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

	"github.com/quorumlock/quorumlock/chaos/live/cluster"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/peers/locks"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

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

// testClock steps the servers' clocks. Only the postgres-row lease depends on them.
func testClock(t *testing.T, c *cluster.Cluster, kind locks.Kind) {
	testenv.Compiler(t)
	one, two := startPeers(t, "lock", kind.Name), startPeers(t, "lock", kind.Name)
	one.open(t.Name(), 10*time.Minute, addrsOf(c))
	two.open(t.Name(), 10*time.Minute, addrsOf(c))
	one.awaitLock()
	assert.False(t, two.do("acquire").Granted, "the lock is held")

	step := func(d time.Duration) {
		for _, s := range c.Servers {
			_, err := s.StepClock(t.Context(), d)
			if kind.Servers != "etcd" {
				require.NoError(t, err)
				continue
			}
			// The library that shifts a server's clock has no effect on a Go program.
			require.ErrorIs(t, err, masters.ErrUnsupported)
			require.ErrorContains(t, err, "Go program")
		}
	}

	step(time.Hour)
	granted := two.do("acquire").Granted
	assert.Equal(t, kind.Name == "postgres-row", granted, "whether the clock jump frees the lock")

	step(-time.Hour) // restores the clocks for the next subtest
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

	// Each request must get a reply, which may be an error.
	for _, request := range []string{"remaining", "extend", "acquire", "release", "acquire", "release"} {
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
		grantEach(clients)
	}

	require.NoError(t, heal(leader, t.Context()))
	grantEach(clients)
}

// awaitLeader waits until the cluster has a leader, and returns it.
func awaitLeader(t *testing.T, c *cluster.Cluster) *cluster.Server {
	t.Helper()
	leader, err := c.Leader(t.Context())
	require.NoError(t, err)
	return leader
}

// grantEach waits until each client has had the lock.
func grantEach(clients []*program) {
	for _, client := range clients {
		client.awaitLock()
		// The release fails if it goes to a paused member, but then the lease expires.
		client.ask(map[string]any{"do": "release"})
	}
}

// testRestart kills each server, a majority, and all servers. They must come back with their data.
func testRestart(t *testing.T, c *cluster.Cluster, kind locks.Kind) {
	var last int64
	// grant checks that a new client gets the lock, with a larger token if the lock has tokens.
	grant := func(when string) {
		t.Helper()
		client := startPeers(t, "lock", kind.Name)
		begin := time.Now()
		client.open(t.Name(), time.Second, addrsOf(c))
		opened := time.Now()
		token := client.awaitLock().Token
		t.Logf("%s: opened after %v, granted after %v", when,
			opened.Sub(begin).Round(time.Millisecond), time.Since(opened).Round(time.Millisecond))

		if kind.Token {
			assert.Greater(t, token, last, when)
		}
		last = token
		client.ask(map[string]any{"do": "release"})
	}
	grant("at the start")

	// Kill and restart the current leader, once for each server.
	if len(c.Servers) > 1 {
		for range c.Servers {
			leader := awaitLeader(t, c)
			require.NoError(t, leader.Kill(t.Context()))
			grant("without the leader")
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
		grant(fmt.Sprintf("after %d of %d were killed", n, len(c.Servers)))
	}
}
