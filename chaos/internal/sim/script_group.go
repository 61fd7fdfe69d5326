package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// A scriptGroup implements [chaos.BackendGroup] for a scenario's Sentinel group.
type scriptGroup struct {
	*group
	backend *backend
}

func (b *backend) Group() (chaos.BackendGroup, error) {
	if b.world.group == nil {
		return nil, errors.New("the scenario has no Sentinel group")
	}
	return scriptGroup{b.world.group, b}, nil
}

func (g scriptGroup) Isolate(clients []chaos.BackendClient) (string, error) {
	var isolated []*client
	for _, c := range clients {
		isolated = append(isolated, c.(*scriptClient).client)
	}
	isolate(g.first, isolated, true)
	return "", nil
}

func (g scriptGroup) AwaitFailover() (string, error) {
	if !g.poll(g.Detection()+MaxElection, func() bool { return g.master() != g.first }) {
		return "", fmt.Errorf("%w: the Sentinels did not replace the master", errNoEffect)
	}
	took := g.backend.Now() - g.first.replication.lost
	return fmt.Sprintf("after %.1f s, with %v; it has %d keys",
		took.Seconds(), g.Sentinel, g.master().store.Len()), nil
}

func (g scriptGroup) AwaitRefusal() (string, error) {
	if !g.poll(g.MaxLag+replicationTick, g.first.refusesWrites) {
		return "", fmt.Errorf("%w: it still accepts writes", errNoEffect)
	}
	return errNoReplicas.Error(), nil
}

func (g scriptGroup) AwaitReplicas() (string, error) {
	m := g.first
	synced := func() bool { return m.replication.back <= g.backend.Now() }
	if !g.poll(MaxFullSync, synced) || m.store.Len() > 0 {
		return "", fmt.Errorf("%w: the replicas did not resync from an empty master", errNoEffect)
	}
	return "they have 0 keys", nil
}

// poll waits until condition holds, and returns false if the timeout expires first.
func (g scriptGroup) poll(timeout time.Duration, condition func() bool) bool {
	const interval = 10 * time.Millisecond
	for end := g.backend.Now() + timeout; !condition() && g.backend.Now() < end; {
		g.backend.Wait(interval)
	}
	return condition()
}
