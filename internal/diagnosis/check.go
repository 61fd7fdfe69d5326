// Package diagnosis detects problems with Redis masters, for redlock.Client's Check and Start methods and for
// the redlock command.
package diagnosis

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/quorum"
)

// Health is the result of [Examine].
type Health struct {
	Masters  []MasterHealth // in the order given
	Findings []Finding      // warnings about the masters as a whole
}

// MasterHealth describes one master's version, settings and problems. Fields that the Redis user is
// not permitted to read are left empty.
type MasterHealth struct {
	Node            string        // the master's address, or its Sentinel group's name
	Reachable       bool          // whether the master replied
	Version         string        // Redis or Valkey version
	RunID           string        // identifies the server process; changes on restart
	Role            string        // "master" or "slave"
	MaxmemoryPolicy string        // any policy other than noeviction may evict locks
	AppendOnly      string        // "yes" or "no"
	AppendFsync     string        // "always", "everysec" or "no"
	ClockOffset     time.Duration // master's clock minus local clock, accurate to within RoundTrip
	RoundTrip       time.Duration // duration of the request that measured ClockOffset
	Uptime          time.Duration // in whole seconds
	UptimeKnown     bool          // whether INFO reported the uptime
	Replicas        int           // number of connected replicas
	Managed         bool          // CONFIG is hidden from all users, as on most managed services
	Findings        []Finding     // all problems found
	Errors          []error       // findings that make the master unfit or unavailable

	// Address and Sentinels are set for a URL with master_name. Address is the current master's
	// address, and Sentinels maps each Sentinel in the URL to a human-readable summary of its
	// reply.
	Address   string
	Sentinels map[string]string

	unsearched    error // see Unsearched
	clustered     bool
	needsReplicas bool // min-replicas-to-write is in effect

	// min-replicas-to-write and min-replicas-max-lag, if reported by a server in a Sentinel group.
	minReplicas, maxLag int

	// Bytes counted toward maxmemory, and the maxmemory limit itself.
	usedMemory, maxMemory int64

	// Whether the client can see that the server has restarted empty, and that it has just evicted a key.
	showsRestarts, showsEvictions bool

	standing rejoin.Standing // see Standing
}

// Standing returns what the checking client knows of a master's restarts and evictions. It is not a method,
// because package redlock exports the type.
func Standing(m MasterHealth) rejoin.Standing { return m.standing }

// SetStanding sets the result of [Standing].
func SetStanding(m *MasterHealth, s rejoin.Standing) { m.standing = s }

// Config holds the client settings that the masters are checked against.
type Config struct {
	Quorum  int
	TTL     time.Duration
	Timeout MasterTimeout
	Keys    []string // keys that the Redis user must be able to access

	// Rejoining returns an error if a master with the given uptime may not vote yet. It is nil if
	// there is no rejoin delay.
	Rejoining func(uptime time.Duration) error

	// TrustsMasters is true if even a master that may have lost a lock votes.
	TrustsMasters bool

	// anyShard allows any shard of a cluster to be inspected. It is set when there is no other
	// master that could turn out to be the same cluster.
	anyShard bool
	keyless  bool // the inspected shard does not own the test key

	inGroup   bool // the inspected server belongs to a Sentinel group
	successor bool // the server is a replica in that group, inspected as if promoted

	// Shard and successor clients lack the application's hooks. askPrefix uses a client that does
	// have them to discover the prefix they add to keys, and prefix holds the result. Storing that
	// client in a field instead would slow down every importer's build.
	askPrefix func(context.Context) string
	prefix    string

	// started is closed once the client is running. From then on, requests retry a failed
	// inspection, so the inspection itself need not wait for a server that is at its connection
	// limit. It is nil for Examine.
	started chan struct{}
}

// DelaysAfterEviction reports whether the client ignores m's vote from the moment of an eviction.
func (s *Config) DelaysAfterEviction(m *MasterHealth) bool {
	return !s.TrustsMasters && m.showsEvictions
}

// Examine inspects all masters concurrently. It reports [FindingNoAnswer] for any master that has
// not replied by the time ctx is done.
func Examine(ctx context.Context, servers []*transport.Redis, s *Config) Health {
	health := Health{Masters: make([]MasterHealth, len(servers))}
	for i, server := range servers {
		health.Masters[i] = unanswered(server, s)
	}
	bound, cancel := context.WithTimeout(ctx, inspectionsTimeout(servers, s.Timeout))
	defer cancel()
	for i, m := range quorum.Ask(bound, len(servers), func(i int, answer func(MasterHealth)) {
		go func() { answer(examine(bound, servers[i], s)) }()
	}) {
		health.Masters[i] = m
	}
	health.conclude(s)
	return health
}

// unanswered returns the health of a master that did not reply in time.
func unanswered(server *transport.Redis, s *Config) MasterHealth {
	m := MasterHealth{Node: server.Name()}
	m.addFinding(FindingNoAnswer, "%w", transport.TooLate(s.Timeout.answer()))
	return m
}

// conclude adds the findings that involve multiple masters and fills in Errors.
func (h *Health) conclude(s *Config) {
	for i := range h.Masters {
		for earlier := range i {
			h.Masters[i].compare(&h.Masters[earlier], earlier)
		}
		h.Masters[i].summarize()
	}
	h.findSpares(s.Quorum)
}

// compare adds a finding if m is not independent of other, the master at the given index. Two such
// masters have only one vote between them.
func (m *MasterHealth) compare(other *MasterHealth, index int) {
	if m.hasRunID() && m.RunID == other.RunID {
		m.addFinding(FindingSameServer, "is the same server as %s (master %d)", other.Node, index+1)
	}
}

// findSpares adds a finding if the quorum cannot tolerate any master being down.
func (h *Health) findSpares(need int) {
	var err error
	switch n := len(h.Masters); {
	case n == 1 && h.Masters[0].Replicas > 0:
		err = errors.New("a single Redis grants no locks until its failover completes; " +
			"a second client can get a lock that the new master has not received, or that expired early after a clock jump")
	case n == 1:
		err = errors.New("a single Redis grants no locks while it is down; " +
			"a second client can get a held lock after data loss, a failover or a clock jump")
	case n == need:
		err = fmt.Errorf("a lock needs %d of %d masters, so losing any one of them stops all locking", need, n)
	default:
		return
	}
	h.Findings = append(h.Findings, Finding{FindingNoSpare, err})
}
