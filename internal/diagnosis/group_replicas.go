package diagnosis

import (
	"context"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/dial"
	"github.com/quorumlock/quorumlock/internal/failover"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// A successor is a replica that could be promoted to master. Because it has its own users and
// settings, it undergoes the same inspection as the master, with the same credentials, database and
// keys.

// maxReplicaLag is the largest min-replicas-max-lag, in seconds, that does not trigger a warning.
const maxReplicaLag = 2

// inspectSuccessor returns what an inspection would find if the replica were promoted. hooked is
// the application's client, whose hooks may add a key prefix.
func inspectSuccessor(ctx context.Context, o redis.Options, connect dial.Func, hooked *redis.Client, s Config) MasterHealth {
	p := newProbeInDatabase(ctx, o, connect, s.Timeout)
	defer p.close()
	s.successor = true
	s.askPrefix = prefixOf(withReplyTimeout(hooked, s.Timeout))
	m := inspect(ctx, transport.NewRedis(p.client, 0), &s, true)
	if m.maxMemory > 0 && m.usedMemory > m.maxMemory { // a replica ignores maxmemory until promoted
		m.addFinding(FindingOutOfMemory, "its memory would be full after promotion: it uses %d bytes, and its maxmemory is %d",
			m.usedMemory, m.maxMemory)
	}
	m.Findings = slices.DeleteFunc(m.Findings, func(f Finding) bool {
		transient := f.Code == FindingRestarted || f.Code == FindingRejoining
		return f.Code == FindingReplica || transient
	})
	return m
}

// checkReplicas checks that a replica can take over and will then grant locks to this client.
// v.Quorum is 0 if no Sentinel reported the group's details.
func (m *MasterHealth) checkReplicas(v failover.View, successors []MasterHealth) {
	isMaster := m.Role == "master"
	working := m.Replicas
	// Prefer the Sentinel's count if lower: a master is slow to notice an unresponsive replica.
	if v.Quorum > 0 && (!isMaster || v.Working < working) {
		working = v.Working
	}
	working -= countOnMasterHost(v, v.Announced)
	known := isMaster || v.Quorum > 0
	needed := m.maxRequiredReplicas(v, successors)
	switch {
	case known && working <= 0, v.Quorum > 0 && v.Candidates == 0:
		m.addDefect(FindingFailover,
			"no replica could take over; start one with a working link to the master, and a replica-priority above 0")
	case known && working <= needed: // promotion leaves one replica fewer
		m.addDefect(FindingFailover, "a new master would refuse all locks, because min-replicas-to-write is %d, but its replica count would be %d; "+
			"repair or add a replica on a separate machine", needed, working-1)
	}
	if m.Managed || slices.ContainsFunc(successors, func(c MasterHealth) bool { return c.Managed }) {
		m.addDefect(FindingUntriedFailover, "a server lacks CONFIG, without which Sentinel cannot promote a replica; "+
			"remove its rename-command, unless each Sentinel knows the new name from sentinel rename-command")
	}
	if hidden := v.Candidates - len(v.Announced); hidden > 0 {
		m.addDefect(FindingUntriedFailover,
			"%d of the replicas that could take over were not checked, because they have replica-announced no",
			hidden)
	}
	if isMaster {
		m.checkPartitionSafety()
	}
	if !m.Reachable {
		return // the replicas would only repeat the master's error
	}
	for _, c := range successors {
		if hasReplicaLeft := working > 1; hasReplicaLeft {
			c.checkPartitionSafety()
		}
		m.adopt(c)
	}
}

// maxRequiredReplicas returns the largest min-replicas-to-write that a new master may have.
func (m *MasterHealth) maxRequiredReplicas(v failover.View, successors []MasterHealth) (needed int) {
	shown := filter(successors, func(c MasterHealth) bool { return c.hasRunID() })
	// Assume that a replica with unknown settings requires replicas if its master does.
	if m.needsReplicas && len(shown) < max(1, v.Candidates) {
		needed = 1
	}
	for _, c := range successors {
		if c.needsReplicas {
			needed = max(needed, c.minReplicas, 1)
		}
	}
	return needed
}

// checkPartitionSafety adds a finding if the server, acting as master, would keep granting locks
// during a network partition.
func (m *MasterHealth) checkPartitionSafety() {
	switch {
	case !m.needsReplicas && m.hasRunID(): // a server that omits run_id may omit other INFO fields
		m.addFinding(FindingNoMinReplicas, "min-replicas-to-write is off, so if the master is partitioned, "+
			"it keeps granting locks alongside the new master until the partition heals")
	case m.maxLag > maxReplicaLag:
		m.addFinding(FindingNoMinReplicas, "min-replicas-max-lag is %d, so if the master is partitioned, "+
			"it keeps granting locks for that many seconds", m.maxLag)
	}
}

// adopt adds the successor's findings that the master does not share. Since locking still works for
// now, each becomes a warning about the group that wraps the original finding.
func (m *MasterHealth) adopt(successor MasterHealth) {
	for _, f := range successor.Findings {
		switch {
		case slices.ContainsFunc(m.Findings, func(own Finding) bool { return own.Code == f.Code }):
		case f.Code == FindingNoConfig, f.Code == FindingNoInfo, f.Code == FindingNoRunID:
			m.addDefect(FindingUntriedFailover, "the replica %s could take over, but was not fully checked: %w",
				successor.Node, f)
		default:
			m.addDefect(FindingFailover, "the replica %s could take over, but has its own problem: %w; "+
				"set it up like the master, at an address that clients can reach", successor.Node, f)
		}
	}
}
