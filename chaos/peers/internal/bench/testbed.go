package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/redlock"
)

// A network specifies the round-trip times to the servers, in milliseconds. The etcd leader is as
// close as the first master, which is the best case for etcd.
type network struct {
	masters [fleetSize]float64   // from the client, in ascending order
	members [etcdMembers]float64 // from the etcd leader, which is the first member
	direct  bool                 // no relay, no persistence, and no etcd
}

var (
	zones     = network{masters: [...]float64{1, 1, 1.5, 2, 2}, members: [...]float64{0, 1.5, 2}}
	regions   = network{masters: [...]float64{1, 1, 30, 30, 70}, members: [...]float64{0, 30, 70}}
	remote    = network{masters: [...]float64{20, 20, 20, 20, 20}}
	undelayed = network{}
	loopback  = network{direct: true}
)

const (
	middle       = fleetSize / 2 // index of the master whose reply completes a quorum
	startTimeout = time.Minute
)

func (n network) quorumMS() float64 { return n.masters[middle] }

// String gives the delay of every master, because some contenders wait for a quorum, and others for
// the slowest master.
func (n network) String() string {
	switch m := n.masters; {
	case n.direct:
		return "loopback without persistence"
	case m[0] == m[fleetSize-1]:
		return fmt.Sprintf("all %g ms away", m[0])
	default:
		return fmt.Sprintf("%g, %g, %g, %g and %g ms away", m[0], m[1], m[2], m[3], m[4])
	}
}

// endpoints are the addresses that clients connect to.
type endpoints struct {
	masters []string
	etcd    string // "" on a direct network

	options []redlock.Option // for quorumlock's clients
}

// single returns the master to use for a single-master lock. Its latency equals the quorum's.
func (e endpoints) single() []string { return e.masters[middle : middle+1] }

// A testbed holds a benchmark's servers and the relay in front of them.
type testbed struct {
	Settings
	closers
	durable, volatile fleet
	relay             relay
	etcd              etcdCluster
}

func (b *testbed) start(ctx context.Context) (err error) {
	if b.durable, err = b.startFleet(ctx, masters.AOFAlways); err != nil {
		return err
	}
	if b.volatile, err = b.startFleet(ctx, masters.NoPersistence); err != nil {
		return err
	}
	if b.relay.program, err = startProgram[string](&b.closers, b.Peers, "relay"); err != nil {
		return err
	}
	return b.startEtcd(ctx)
}

// use applies n's delays to all links and returns the addresses that clients should dial. For a
// direct network, it leaves the links alone and returns the masters without persistence. For any
// other, it also makes the first etcd member the leader.
func (b *testbed) use(ctx context.Context, n network) (at endpoints, err error) {
	if n.direct {
		return endpoints{masters: b.volatile.addrs()}, nil
	}
	if at.masters, err = b.relay.links(ctx, b.durable.addrs(), n.masters[:]); err != nil {
		return at, err
	}
	if err := b.etcd.electFirst(ctx); err != nil {
		return at, err
	}
	// A member sends its Raft messages as replies on connections opened by the other members, so
	// its link delays everything it sends.
	if _, err := b.relay.links(ctx, b.etcd.forMembers, n.members[:]); err != nil {
		return at, err
	}
	at.etcd, err = b.relay.link(ctx, b.etcd.forClients[0], n.masters[0])
	return at, err
}
