package cluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// The fake servers are shell scripts, built from these parts. $1 is the server's folder, and $3 is
// its index.
const (
	ready = `
		echo "{\"ready\":true}"
	`
	claimsLeader = `
		echo "{\"leader\":true}"
	`
	keepsRunning = `
		while read request; do
			echo # an empty reply
		done
	`
	exitsOnRequest = `
		read request
		exit 1
	`
)

// newPool returns a pool of clusters. Each cluster has the given number of servers, which are named A,
// B and so on, and run script. The test fails if it leaves a process or a file behind.
func newPool(t *testing.T, servers int, script string) *Pool {
	t.Helper()
	testenv.LeavesNoGoroutine(t) // a goroutine waits for each process
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)

	p := NewPool(System{Name: "fake", Command: "sh -c '" + script + "'", Servers: servers})
	t.Cleanup(func() {
		require.NoError(t, p.Close())
		left, err := os.ReadDir(dir)
		assert.NoError(t, err)
		assert.Empty(t, left, "files left behind")
	})
	return p
}

// mustTake takes a cluster from the pool.
func mustTake(t *testing.T, p *Pool) *Cluster {
	t.Helper()
	c, err := p.Take(testenv.Bounded(t))
	require.NoError(t, err)
	return c
}

func TestTakeReportsStderrIfAServerExits(t *testing.T) {
	const secondServerExits = `
		index=$3
		if [ $index = 1 ]; then
			echo the reason >&2
			exit 1
		fi
		exec sleep 600`
	p := newPool(t, 3, secondServerExits)

	_, err := p.Take(testenv.Bounded(t))

	require.ErrorContains(t, err, "fake B: it exited: exit status 1: the reason")
}

func TestStartReportsStderrIfAServerIsNeverReady(t *testing.T) {
	testenv.LeavesNoGoroutine(t)
	s := Server{Server: &masters.Server{Dir: t.TempDir()}}
	// The server never reports that it is ready. The file "started" shows that it has written to stderr.
	s.system.Command = `sh -c '
		folder=$1
		echo the reason >&2
		touch "$folder/started"
		exec sleep 600'`
	ctx, cancel := context.WithCancel(testenv.Bounded(t))
	result := make(chan error)
	go func() { result <- s.start(ctx) }()
	testenv.Eventually(t, "the server has started", func() bool {
		_, err := os.Stat(filepath.Join(s.Dir, "started"))
		return err == nil
	})

	cancel()
	err := <-result

	require.ErrorIs(t, err, context.Canceled)
	require.ErrorContains(t, err, "the reason")
}

// Take is called with a canceled context, so where it would wait, it returns the context's error.
func TestTakeWaitsWhileTooManyClustersAreInUse(t *testing.T) {
	p := newPool(t, 1, ready+keepsRunning)
	var inUse []*Cluster
	for range maxClusters {
		inUse = append(inUse, mustTake(t, p))
	}

	// Starting a cluster creates the pool's folder if it is missing, so hide it to detect a start.
	folder := p.folder
	p.folder = nil
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	for range 10 { // if there were room, select would choose at random between it and the canceled context
		_, err := p.Take(ctx)
		require.ErrorIs(t, err, context.Canceled)
	}
	assert.Nil(t, p.folder, "Take must not start another cluster")

	// Returning the clusters makes room again.
	p.folder = folder
	for _, c := range inUse {
		require.NoError(t, p.Return(c))
	}
	another := mustTake(t, p)
	require.NoError(t, p.Return(another))
}

// Close deletes the pool's folder, which contains the library that shifts the servers' clocks. The
// Take in the second iteration must therefore create both again.
func TestTakeStartsAClusterAfterClose(t *testing.T) {
	p := newPool(t, 1, ready+keepsRunning)

	for range 2 {
		c := mustTake(t, p)
		if library := p.folder.ClockLibrary; library != "" {
			_, err := os.Stat(library)
			assert.NoError(t, err, "the clock library must exist, even after an earlier Close")
		}

		require.NoError(t, p.Return(c))
		require.NoError(t, p.Close())
		require.NoError(t, p.Close(), "Close is idempotent")
	}
}

func TestReturnKeepsOnlyClustersWithoutFaults(t *testing.T) {
	p := newPool(t, 2, ready+exitsOnRequest)
	ctx := t.Context()
	tests := []struct {
		name       string
		fault      func(*Server) error
		wantReused bool
	}{
		{name: "no fault", fault: func(*Server) error { return nil }, wantReused: true},
		{name: "kill", fault: func(s *Server) error { return s.Kill(ctx) }},
		{name: "pause", fault: func(s *Server) error { return s.Pause(ctx) }},
		{name: "restart", fault: func(s *Server) error { return errors.Join(s.Kill(ctx), s.Restart(ctx)) }},
		{name: "server exits", fault: func(s *Server) error {
			s.time(ctx) // fails, because the request makes the server exit
			return nil
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			used := mustTake(t, p)
			usedLock := used.Lock
			require.NoError(t, tt.fault(used.Servers[1]))

			require.NoError(t, p.Return(used))
			next := mustTake(t, p)

			if tt.wantReused {
				assert.Same(t, used, next)
				assert.NotEqual(t, usedLock, next.Lock, "a reused cluster needs a new lock name")
			} else {
				assert.NotSame(t, used, next)
			}
			require.NoError(t, p.Return(next))
		})
	}
}

// Every server claims to be the leader, so Leader must return the first one that is running.
func TestLeaderIgnoresPausedAndKilledServers(t *testing.T) {
	p := newPool(t, 3, claimsLeader+ready+keepsRunning)
	c := mustTake(t, p)
	defer func() { require.NoError(t, p.Return(c)) }()
	a, b := c.Servers[0], c.Servers[1]
	ctx := testenv.Bounded(t)

	steps := []struct {
		name       string
		do         func(context.Context) error
		wantLeader string
	}{
		{name: "pausing A", do: a.Pause, wantLeader: "B"},
		{name: "killing B", do: b.Kill, wantLeader: "C"},
		{name: "killing A", do: a.Kill, wantLeader: "C"},
		{name: "restarting A", do: a.Restart, wantLeader: "A"},
		{name: "pausing A again", do: a.Pause, wantLeader: "C"},
		{name: "resuming A", do: a.Resume, wantLeader: "A"},
	}
	for _, step := range steps {
		require.NoError(t, step.do(ctx), step.name)

		leader, err := c.Leader(ctx)
		require.NoError(t, err)
		assert.Equal(t, step.wantLeader, leader.Name(), "after %s", step.name)
	}
}
