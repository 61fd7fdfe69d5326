package chaos

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"
)

// Sentinel configures a typical single-Redis deployment: a master, two replicas, and three
// Sentinels with a quorum of two. The group acts as master A for a single-master scheme, whose
// clients get the master's address from the Sentinels.
type Sentinel struct {
	DownAfter time.Duration // down-after-milliseconds; 0 means DefaultDownAfter
	Lag       time.Duration // replication lag
	Wait      time.Duration // timeout for the WAIT 1 sent after a grant; 0 disables WAIT
	MaxLag    time.Duration // min-replicas-max-lag, with min-replicas-to-write 1; 0 disables both
}

// DefaultDownAfter is the default value of down-after-milliseconds.
const DefaultDownAfter = 30 * time.Second

// Detection returns how long the master must be unresponsive before the Sentinels replace it.
func (s Sentinel) Detection() time.Duration { return cmp.Or(s.DownAfter, DefaultDownAfter) }

// String formats the settings using their Redis names.
func (s Sentinel) String() string {
	words := []string{fmt.Sprintf("down-after-milliseconds %d", s.Detection().Milliseconds())}
	if s.Lag > 0 {
		words = append(words, fmt.Sprintf("replicas %v behind", s.Lag))
	}
	if s.Wait > 0 {
		words = append(words, fmt.Sprintf("WAIT 1 %d", s.Wait.Milliseconds()))
	}
	if s.MaxLag > 0 {
		words = append(words, fmt.Sprintf("min-replicas-to-write 1, min-replicas-max-lag %d", s.MaxLag/time.Second))
	}
	return strings.Join(words, ", ")
}

// Check returns an error if the settings are not valid in Redis.
func (s Sentinel) Check() error {
	switch {
	case min(s.DownAfter, s.Lag, s.Wait, s.MaxLag) < 0:
		return fmt.Errorf("a Sentinel setting is negative: %v", s)
	case s.DownAfter%time.Millisecond != 0 || s.Wait%time.Millisecond != 0:
		return fmt.Errorf("down-after (%v) and the WAIT timeout (%v) must be whole milliseconds",
			s.DownAfter, s.Wait)
	case s.MaxLag%time.Second != 0:
		return fmt.Errorf("min-replicas-max-lag (%v) must be whole seconds", s.MaxLag)
	}
	return nil
}

// Fits returns an error if a scheme cannot use a group with these settings.
func (s Sentinel) Fits(scheme Scheme) error {
	switch {
	case scheme.Program != "":
		return fmt.Errorf("the harness cannot pass Sentinel addresses to the lock program %s", scheme.Name)
	case scheme.Masters != 1:
		return fmt.Errorf("a Sentinel group has one master, but the lock %s uses %d", scheme.Name, scheme.Masters)
	case s.Wait > 0 && !scheme.SendsWait:
		return fmt.Errorf("the lock %s cannot send WAIT", scheme.Name)
	}
	return s.Check()
}

// A Connection is a single connection to the first master. Unlike [RawRedis], it never reconnects,
// because WAIT covers only writes made on the same connection.
type Connection interface {
	// Do sends commands in one round trip. It accepts the same commands as RawRedis, or WAIT on its
	// own. A nil reply is returned as "".
	Do(ctx context.Context, commands ...[]string) (replies []string, err error)
	Close() error
}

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
