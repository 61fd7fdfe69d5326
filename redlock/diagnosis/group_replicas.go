package diagnosis

import (
	"context"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/failover"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A successor is a replica that could become the master. It has users and settings of its own.
type successor struct {
	addr        string
	minReplicas int   // its min-replicas-to-write, if that is in effect
	err         error // why that is unknown
	denied      error // why this user could not run the commands of a lock there
	renamed     bool  // it lacks a command with which Sentinel promotes a replica
}

func askSuccessor(ctx context.Context, p *probe, s *Config) successor {
	defer p.close()
	values, err := p.client.ConfigGet(ctx, "min-replicas-*").Result()
	c := successor{addr: p.client.Options().Addr, err: err}
	if err != nil && !transport.IsAnswer(err) {
		return c
	}
	if values["min-replicas-max-lag"] != "0" {
		c.minReplicas, _ = strconv.Atoi(values["min-replicas-to-write"])
	}
	pipe := p.client.Pipeline()
	promotion := pipe.Do(ctx, "slaveof") // without arguments it changes nothing, and its error shows any user whether the command exists
	r := replies{rights: tryRights(ctx, pipe, s)}
	pipe.Exec(ctx) // each command has its own error
	c.renamed = isUnknownCommand(err) || isUnknownCommand(promotion.Err())
	var m MasterHealth
	c.denied = m.readRights(&r, s)
	for _, f := range m.Findings {
		if f.Code == FindingMissingRights {
			c.denied = f
		}
	}
	return c
}

func isUnknownCommand(err error) bool { return redis.HasErrorPrefix(err, "unknown command") }

// judgeReplicas finds out whether a replica will take over, and will then grant locks to this client.
func (m *MasterHealth) judgeReplicas(v failover.View, successors []successor) {
	isMaster := m.Role == "master"
	minReplicas, renamed := 0, m.Managed
	shown := filter(successors, func(c successor) bool { return c.err == nil })
	if m.needsReplicas && len(shown) < max(1, v.Candidates) { // a replica that does not show its setting probably has it too
		minReplicas = 1
	}
	for _, c := range successors {
		minReplicas, renamed = max(minReplicas, c.minReplicas), renamed || c.renamed
		err := c.err
		if err == nil || transport.CauseOf(err) == transport.CauseNoRights || isUnknownCommand(err) { // locks need no CONFIG
			err = c.denied
		}
		if err != nil && m.Reachable {
			m.addDefect(FindingFailover, "the replica %s could take over, but this client cannot use it (%s); "+
				"give it the master's users, and an address that the clients reach", c.addr, transport.Redact(err.Error()))
		}
	}
	working := m.Replicas
	if v.Quorum > 0 && (!isMaster || v.Working < working) { // a master notices late that a replica is silent
		working = v.Working
	}
	working -= besideMaster(v, v.Announced)
	switch known := isMaster || v.Quorum > 0; {
	case known && working <= 0, v.Quorum > 0 && v.Candidates == 0:
		m.addDefect(FindingFailover, "no replica could take over; start one with a working link to the master, and a replica-priority above 0")
	case known && working <= minReplicas:
		m.addDefect(FindingFailover, "a new master would refuse all locks, because min-replicas-to-write is %d, and it would have %d left; "+
			"repair or add a replica on a machine of its own, or lower that setting", minReplicas, working-1)
	}
	if renamed {
		m.addDefect(FindingUntriedFailover, "a server lacks CONFIG or SLAVEOF, without which Sentinel promotes no replica; "+
			"remove its rename-command, unless each Sentinel knows the new name from sentinel rename-command")
	}
	if isMaster && m.hasRunID() && !m.needsReplicas { // a server without a run_id may leave out other fields of INFO too
		m.addFinding(FindingNoMinReplicas, "min-replicas-to-write is off, so if the network cuts the master off, "+
			"it grants locks beside the new master for as long as the cut lasts")
	}
}
