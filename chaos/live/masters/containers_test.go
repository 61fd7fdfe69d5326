//go:build long

package masters

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

// foreignEngine runs processes as an engine in a virtual machine runs containers.
type foreignEngine struct {
	Runner
	gateways       []string
	ignoresLibrary bool
	hasQueue       bool
}

func (e foreignEngine) Gateways() []string { return e.gateways }

func (e foreignEngine) Run(ctx context.Context, l Launch) (ServerProcess, error) {
	if _, ok := ctx.Deadline(); ok && e.hasQueue {
		return nil, errors.New("the wait for a turn counts against a timeout")
	}
	if e.ignoresLibrary {
		l.Env = nil
	}
	return e.Runner.Run(ctx, l)
}

// startIn starts a master in that engine.
func startIn(t *testing.T, e foreignEngine) *Master {
	t.Helper()
	var err error
	if e.Runner, err = findProgram(bounded(t)); err != nil {
		testenv.Missing(t, err.Error())
	}
	start, err := PrepareServers(bounded(t), t.TempDir(), NoPersistence, e, false)
	must(t, err)
	m, err := start(t.Context(), "A")
	must(t, err)
	t.Cleanup(func() { must(t, m.Close()) })
	return m
}

func TestStartWaitsForItsTurnWithoutATimeout(t *testing.T) {
	m := startIn(t, foreignEngine{hasQueue: true})
	must(t, m.Kill(t.Context()))
	must(t, m.Restart(t.Context()))
	s, err := m.NewSentinel("S")
	must(t, err)
	must(t, errors.Join(s.Start(t.Context(), ""), s.Close()))
}

func TestStartReplicaUsesTheGatewayThatWorks(t *testing.T) {
	// This machine cannot listen on the first one. The second one is a name of 127.0.0.1.
	m := startIn(t, foreignEngine{gateways: []string{"192.0.2.1", "127.1"}})
	r, err := m.StartReplica(bounded(t))
	must(t, err)
	if host, err := info(bounded(t), r.client, "replication", "master_host"); host != "127.1" {
		t.Errorf("the replica connects to %q: %v", host, err)
	}
	if keys, err := r.client.Keys(bounded(t), "*").Result(); err != nil || len(keys) > 0 {
		t.Errorf("the replica has the keys %q: %v", keys, err)
	}
}

func TestStartReplicaSuggestsProcessesIfNoGatewayWorks(t *testing.T) {
	m := startIn(t, foreignEngine{gateways: []string{"192.0.2.1"}})
	_, err := m.StartReplica(bounded(t))
	mustBe(t, err, ErrKind)
	mustSay(t, err, "NODES=process")
}

func TestStepClockIsUnsupportedIfTheImageIgnoresTheLibrary(t *testing.T) {
	_, err := startIn(t, foreignEngine{ignoresLibrary: true}).StepClock(bounded(t), time.Hour)
	mustBe(t, err, ErrUnsupported)
}

func TestResetAcceptsAClockThatDiffersFromThisMachine(t *testing.T) {
	m := startIn(t, foreignEngine{})
	s := m.backend.(*redisServer)
	if s.clockErr != nil {
		testenv.Missing(t, s.clockErr.Error())
	}
	// The server keeps reading the old file, so its clock stays an hour ahead whatever the harness does.
	must(t, s.Clock.Step(time.Hour))
	s.Clock += "-unread"
	must(t, s.Clock.Create())
	must(t, m.reset(bounded(t)))
}
