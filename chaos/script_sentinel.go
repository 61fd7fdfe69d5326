package chaos

import (
	"slices"
	"strings"
)

// A BackendGroup controls a [Backend]'s [Sentinel] group. The group's current master is the
// backend's master A.
type BackendGroup interface {
	// Isolate partitions the network, with the master and the given clients on one side, and the
	// replicas, the Sentinels and all other running clients on the other.
	Isolate(clients []BackendClient) (proof string, err error)

	// AwaitFailover waits until all Sentinels report a promoted replica as the master.
	AwaitFailover() (proof string, err error)
	// AwaitRefusal waits until the isolated master refuses writes.
	AwaitRefusal() (proof string, err error)
	// AwaitReplicas waits until the replicas have resynced from a master that restarted empty.
	AwaitReplicas() (proof string, err error)
}

// Isolate partitions the master and the given clients from the replicas, the Sentinels and all
// other clients.
func (s *Script) Isolate(with ...*Client) {
	var names []string
	var clients []BackendClient
	for _, c := range with {
		names = append(names, c.name)
		clients = append(clients, c.backend)
	}
	for _, c := range s.clients {
		c.isolated = slices.Contains(with, c)
	}
	s.masterIsolated = true
	what := "is partitioned from its replicas, the Sentinels, and all clients but " + strings.Join(names, ", ")
	s.onGroup(began(FaultPartition, "isolate"), what, func(g BackendGroup) (string, error) { return g.Isolate(clients) })
}

// AwaitFailover waits until the Sentinels have replaced the master.
func (s *Script) AwaitFailover() {
	s.onGroup(began(FaultDataLoss, "forget"), "is replaced by a replica", BackendGroup.AwaitFailover)
	// A is now another server, so the old master's faults affect only the clients on its side.
	for _, c := range s.clients {
		c.stranded = c.stranded || c.isolated && s.down["A"]
	}
	s.masterIsolated = false
	s.down["A"] = false
}

// AwaitRefusal waits until min-replicas-to-write makes the isolated master refuse writes.
func (s *Script) AwaitRefusal() {
	s.onGroup(&Event{Kind: Said}, "the old master notices that its replicas are gone", BackendGroup.AwaitRefusal)
}

// AwaitReplicas waits until the replicas have resynced from a master that restarted empty.
func (s *Script) AwaitReplicas() {
	const what = "is still the master, and its replicas resync from it"
	s.onGroup(began(FaultDataLoss, "resync"), what, BackendGroup.AwaitReplicas)
}

func (s *Script) onGroup(e *Event, what string, act func(BackendGroup) (proof string, err error)) {
	e.Actor = "A"
	s.hadFault["A"] = true
	s.fault(e, what, func() (string, error) {
		g, err := s.backend.Group()
		if err != nil {
			return "", err
		}
		return act(g)
	})
}
