package simtest

import (
	"slices"
	"time"
)

// This file defines how long a fault may affect clients after it has cleared.

// killsConnections reports whether the fault leaves connections that look open, but lose all packets.
func (f fault) killsConnections() bool { return f.Kind == faultDrop || f.Kind == faultBlackHole }

// clearedAt returns when the fault's masters answer normally again.
func (f fault) clearedAt(p *plan) time.Duration {
	if f.Kind == faultRestart || f.Kind == faultRestartEmpty {
		return f.end() + p.Rejoin // a master does not count during its rejoin delay
	}
	return f.end()
}

// reconnectedAt returns when the fault no longer affects new calls. After an outage, go-redis may
// need a second to dial again.
func (f fault) reconnectedAt(p *plan) time.Duration {
	return f.clearedAt(p) + time.Second
}

// healedAt returns when the fault no longer affects waiters. They may have missed a message and need
// to resubscribe, which usually takes up to 5 s.
func (f fault) healedAt(p *plan) time.Duration {
	switch {
	case f.killsConnections():
		// A subscription finds out only by an unanswered PING that its connection is dead.
		return f.clearedAt(p) + 20*time.Second
	case f.Kind == faultClockBack:
		f.At += f.Amount // keys expire by the clock of their master, so they stay that much longer
	}
	return f.clearedAt(p) + 5*time.Second
}

// responsive reports whether no fault of a master has affected new calls since the given time.
func (r *run) responsive(master int, since time.Duration) bool {
	return r.unaffected(master, since, fault.reconnectedAt)
}

// healthy reports whether no fault of a master has affected even waiters since the given time.
func (r *run) healthy(master int, since time.Duration) bool {
	return r.unaffected(master, since, fault.healedAt)
}

// unaffected reports whether a master has been free of faults since the given time, if each fault
// lasts until the time that lastsUntil returns.
func (r *run) unaffected(master int, since time.Duration, lastsUntil func(fault, *plan) time.Duration) bool {
	return !slices.ContainsFunc(r.plan.Faults, func(f fault) bool {
		overlaps := f.At <= r.now() && since < lastsUntil(f, &r.plan)
		return overlaps && slices.Contains(f.Masters, master)
	})
}

// faultBegan reports whether a fault of any master or link has begun since the given time.
func (r *run) faultBegan(since time.Duration) bool {
	return slices.ContainsFunc(r.plan.Faults, func(f fault) bool {
		return f.Masters != nil && since <= f.At && f.At <= r.now()
	})
}

// hasHealthyQuorums reports whether each client has had a quorum of healthy masters since the given
// time.
func (r *run) hasHealthyQuorums(since time.Duration) bool { return r.hasQuorums(r.healthy, since) }

// hasQuorums reports whether each client has a quorum of masters for which counts returns true. All
// progress guarantees depend on such a quorum.
func (r *run) hasQuorums(counts func(master int, since time.Duration) bool, since time.Duration) bool {
	for _, p := range r.processes {
		masters := 0
		for master := range p.links {
			if counts(master, since) {
				masters++
			}
		}
		if masters < p.quorum() {
			return false
		}
	}
	return true
}
