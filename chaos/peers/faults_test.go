//go:build unix

package main

import (
	"context"
	"fmt"
	"testing"
	"time"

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
			c := startCluster(t, kind)
			t.Run("clock", func(t *testing.T) { testClock(t, c, kind) })
			t.Run("pause", func(t *testing.T) { testLeaderFault(t, c, kind, (*cluster.Server).Pause, (*cluster.Server).Resume) })
			t.Run("kill", func(t *testing.T) { testLeaderFault(t, c, kind, (*cluster.Server).Kill, (*cluster.Server).Restart) })
			t.Run("restart", func(t *testing.T) { testRestart(t, c, kind) })
		})
	}
}

// testClock steps the clocks of the servers. Only a row in PostgreSQL has a lease that depends on them.
func testClock(t *testing.T, c *cluster.Cluster, kind locks.Kind) {
	testenv.Compiler(t)
	one, two := startPeers(t, "lock", kind.Name), startPeers(t, "lock", kind.Name)
	one.open(t.Name(), 10*time.Minute, addrsOf(c))
	two.open(t.Name(), 10*time.Minute, addrsOf(c))
	one.awaitLock()
	if two.do("acquire").Granted {
		t.Error("two clients have the lock")
	}
	step := func(d time.Duration) {
		for _, s := range c.Servers {
			_, err := s.StepClock(t.Context(), d)
			if kind.Servers != "etcd" {
				must(t, err)
				continue
			}
			testenv.ErrorIs(t, err, masters.ErrUnsupported)
			testenv.ErrorContains(t, err, "Go program")
		}
	}
	step(time.Hour)
	if granted := two.do("acquire").Granted; granted != (kind.Name == "postgres-row") {
		t.Errorf("after the step another client asks for the lock: granted %v", granted)
	}
	step(-time.Hour)
}

// testLeaderFault stops or kills the leader, or the only server, while a client has the lock. The lock programs must reply nevertheless. This
// test would not end if a program waited for the server, because the server returns only after the replies.
func testLeaderFault(t *testing.T, c *cluster.Cluster, kind locks.Kind, inject, heal func(*cluster.Server, context.Context) error) {
	clients := []*program{startPeers(t, "lock", kind.Name), startPeers(t, "lock", kind.Name)}
	for _, client := range clients {
		client.open(t.Name(), time.Second, addrsOf(c))
	}
	clients[0].awaitLock()
	leader := c.Servers[0]
	if len(c.Servers) > 1 {
		leader = awaitLeader(t, c)
	}
	must(t, inject(leader, t.Context()))
	for _, request := range []string{"remaining", "extend", "acquire", "release", "acquire", "release"} {
		for i, client := range clients {
			sent := time.Now()
			client.ask(map[string]any{"do": request})
			t.Logf("client %d: %s: %s after %v", i, request, client.lines.Text(), time.Since(sent).Round(time.Millisecond))
		}
	}
	if len(c.Servers) > 1 {
		late := startPeers(t, "lock", kind.Name)
		late.open(t.Name(), time.Second, addrsOf(c))
		clients = append(clients, late)
		grantEach(clients)
	}
	must(t, heal(leader, t.Context()))
	grantEach(clients)
}

func awaitLeader(t *testing.T, c *cluster.Cluster) *cluster.Server {
	t.Helper()
	leader, err := c.Leader(t.Context())
	must(t, err)
	return leader
}

// grantEach waits until each client has had the lock.
func grantEach(clients []*program) {
	for _, client := range clients {
		client.awaitLock()
		client.ask(map[string]any{"do": "release"}) // fails if the client sends it to a stopped member; then the lease ends
	}
}

// testRestart kills each server, a majority, and all servers. They must come back with their data.
func testRestart(t *testing.T, c *cluster.Cluster, kind locks.Kind) {
	var last int64
	grant := func(when string) {
		t.Helper()
		client := startPeers(t, "lock", kind.Name)
		begin := time.Now()
		client.open(t.Name(), time.Second, addrsOf(c))
		opened := time.Now()
		token := client.awaitLock().Token
		t.Logf("%s: opened after %v, granted after %v", when,
			opened.Sub(begin).Round(time.Millisecond), time.Since(opened).Round(time.Millisecond))
		if kind.Token && token <= last {
			t.Errorf("%s: token %d after %d", when, token, last)
		}
		last = token
		client.ask(map[string]any{"do": "release"})
	}
	grant("at the start")
	if len(c.Servers) > 1 {
		for range c.Servers {
			leader := awaitLeader(t, c)
			must(t, leader.Kill(t.Context()))
			grant("without the leader")
			must(t, leader.Restart(t.Context())) // after the next kill, the lock needs this server
		}
	}
	for n := len(c.Servers)/2 + 1; n <= len(c.Servers); n++ {
		for _, s := range c.Servers[:n] {
			must(t, s.Kill(t.Context()))
		}
		var restarts errgroup.Group
		for _, s := range c.Servers[:n] {
			restarts.Go(func() error { return s.Restart(t.Context()) })
		}
		must(t, restarts.Wait())
		grant(fmt.Sprintf("after %d of %d were killed", n, len(c.Servers)))
	}
}
