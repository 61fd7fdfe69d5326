package chaos

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// These steps partition the network, delay packets and lose replies. On real servers, each client
// reaches each master through its own proxy, which is in internal/servers/masters/proxy.

// Partition drops all packets between the client and the given masters.
func (c *Client) Partition(masters ...string) {
	if len(masters) > 0 {
		c.script.hadSilentMaster = true
		for _, master := range masters {
			c.partitioned[master] = true
		}
		e := began(FaultPartition, "cut")
		e.Peers = strings.Join(masters, ", ")
		c.fault(e, "is partitioned from "+e.Peers, func(b BackendClient) (string, error) {
			return b.Partition(masters...)
		})
	}
}

// Heal undoes [Client.Partition] for the given masters.
func (c *Client) Heal(masters ...string) {
	for _, master := range masters {
		c.partitioned[master] = false
	}
	e := ended(FaultPartition, "cut")
	e.Peers = strings.Join(masters, ", ")
	c.fault(e, "can reach "+e.Peers+" again", func(b BackendClient) (string, error) {
		return b.Heal(masters...)
	})
}

// Split partitions two clients so that each reaches a quorum and the quorums overlap as little as
// possible. It returns the first shared master. With five masters, client one reaches A to C and
// client two reaches C to E. With six, they share C and D. With one, Split has no effect.
func (s *Script) Split(one, two *Client) (shared string) {
	spare := len(s.Minority())
	one.Partition(s.Minority()...)
	two.Partition(s.masters[:spare]...)
	return s.masters[spare]
}

// PauseReplication partitions a master from its replica.
func (s *Script) PauseReplication(master string) {
	const what = "is partitioned from its replica"
	s.onMaster(master, began(FaultPartition, "cut-replica"), what, BackendMaster.PauseReplication)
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

// LoseReply drops the reply to the client's next request to master and breaks the connection.
func (c *Client) LoseReply(master string) {
	c.losesReply = true
	e := began(FaultPacket, "lose-reply")
	e.Peers = master
	c.fault(e, "will lose the next reply from "+master, func(b BackendClient) (string, error) {
		return b.LoseReply(master)
	})
}

// ExpectLostReply fails unless [Client.LoseReply] actually dropped a reply.
func (c *Client) ExpectLostReply(master string) {
	c.losesReply = false
	e := ended(FaultPacket, "lose-reply")
	e.Peers = master
	c.fault(e, "lost a reply from "+master, func(b BackendClient) (string, error) {
		return b.LostReply(master)
	})
}

// SetDistance adds a latency of d to every packet between the client and the given masters. The
// latency does not count as a fault.
func (c *Client) SetDistance(d time.Duration, masters ...string) {
	c.isDistant = true
	what := fmt.Sprintf("is %v away from %s", d, strings.Join(masters, ", "))
	c.fault(&Event{Kind: Said}, what, func(b BackendClient) (string, error) {
		return b.Delay(d, masters...)
	})
}
