package cluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var (
	bounded = testenv.Bounded
	must    = testenv.NoError
)

// The servers are shell scripts. $1 is the folder of a server, and $3 is its index.
const (
	ready   = `echo "{\"ready\":true}"; `
	replies = `while read request; do echo "$reply"; done`
)

// newPool returns a pool of servers that run a script. The test fails if one of their processes or files is left.
func newPool(t *testing.T, servers int, script string) *Pool {
	testenv.LeavesNoGoroutine(t) // one waits for each process
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	p := NewPool(System{Name: "fake", Command: "sh -c '" + script + "'", Servers: servers})
	t.Cleanup(func() {
		must(t, p.Close())
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("left behind: %v, %v", left, err)
		}
	})
	return p
}

func mustTake(t *testing.T, p *Pool) *Cluster {
	t.Helper()
	c, err := p.Take(bounded(t))
	must(t, err)
	return c
}

func TestTakeReturnsTheStandardErrorOfAServerThatExits(t *testing.T) {
	p := newPool(t, 3, `if [ $3 = 1 ]; then echo the reason >&2; exit 1; fi; exec sleep 600`)
	_, err := p.Take(bounded(t))
	testenv.ErrorContains(t, err, "fake B: it exited: exit status 1: the reason")
}

func TestStartReturnsTheStandardErrorOfAServerThatIsNeverReady(t *testing.T) {
	testenv.LeavesNoGoroutine(t)
	s := Server{Server: &masters.Server{Dir: t.TempDir()}}
	s.system.Command = `sh -c 'echo the reason >&2; touch "$1/started"; exec sleep 600'`
	ctx, cancel := context.WithCancel(bounded(t))
	result := make(chan error)
	go func() { result <- s.start(ctx) }()
	testenv.Eventually(t, "the server has started", func() bool {
		_, err := os.Stat(filepath.Join(s.Dir, "started"))
		return err == nil
	})
	cancel()
	err := <-result
	testenv.ErrorIs(t, err, context.Canceled)
	testenv.ErrorContains(t, err, "the reason")
}

func TestTakeWaitsWhileTooManyClustersAreInUse(t *testing.T) {
	p := newPool(t, 1, ready+replies)
	var inUse []*Cluster
	for range maxClusters {
		inUse = append(inUse, mustTake(t, p))
	}
	folder := p.folder
	p.folder = nil // a start would create one
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 10 { // select chooses at random between a free place and the end of the context
		_, err := p.Take(ctx)
		testenv.ErrorIs(t, err, context.Canceled)
	}
	if p.folder != nil {
		t.Error("it has started another cluster")
	}
	p.folder = folder
	for _, c := range inUse {
		must(t, p.Return(c))
	}
	must(t, p.Return(mustTake(t, p)))
}

func TestTakeStartsAClusterAfterClose(t *testing.T) {
	p := newPool(t, 1, ready+replies)
	for range 2 {
		c := mustTake(t, p)
		if _, err := os.Stat(p.folder.ClockLibrary); p.folder.ClockLibrary != "" && err != nil {
			t.Error(err)
		}
		must(t, errors.Join(p.Return(c), p.Close(), p.Close()))
	}
}

func TestReturnKeepsOnlyClustersWithoutFaults(t *testing.T) {
	p := newPool(t, 2, ready+`read request; exit 1`)
	for name, test := range map[string]struct {
		fault func(*Server)
		kept  bool
	}{
		"none":  {func(*Server) {}, true},
		"kill":  {func(s *Server) { must(t, s.Kill(t.Context())) }, false},
		"pause": {func(s *Server) { must(t, s.Pause(t.Context())) }, false},
		"restart": {func(s *Server) {
			must(t, s.Kill(t.Context()))
			must(t, s.Restart(t.Context()))
		}, false},
		"an end by itself": {func(s *Server) { s.time(t.Context()) }, false},
	} {
		c := mustTake(t, p)
		lock := c.Lock
		test.fault(c.Servers[1])
		must(t, p.Return(c))
		next := mustTake(t, p)
		if kept := next == c; kept != test.kept || kept && next.Lock == lock {
			t.Errorf("%s: used again: %v, with the locks %s and %s", name, kept, lock, next.Lock)
		}
		must(t, p.Return(next))
	}
}

func TestLeaderIgnoresPausedAndKilledServers(t *testing.T) {
	p := newPool(t, 3, `echo "{\"leader\":true}"; `+ready+replies) // each server says that it leads
	c := mustTake(t, p)
	defer func() { must(t, p.Return(c)) }()
	a, b := c.Servers[0], c.Servers[1]
	ctx := bounded(t)
	for _, step := range []struct {
		do   func(context.Context) error
		want string
	}{{a.Pause, "B"}, {b.Kill, "C"}, {a.Kill, "C"}, {a.Restart, "A"}, {a.Pause, "C"}, {a.Resume, "A"}} {
		must(t, step.do(ctx))
		leader, err := c.Leader(ctx)
		must(t, err)
		if leader.Name() != step.want {
			t.Errorf("%s is the leader, want %s", leader.Name(), step.want)
		}
	}
}
