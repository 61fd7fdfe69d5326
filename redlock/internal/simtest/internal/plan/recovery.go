package plan

import (
	"slices"
	"time"
)

// This file defines how long a fault may affect clients after it has ended. The progress guarantees
// apply again only after that time.

// ClearedAt returns when the fault's masters answer normally again.
func (f Fault) ClearedAt(p *Plan) time.Duration {
	switch {
	case f.Kind == FaultEvict:
		return min(f.noticedAt(p)+p.longestTTL(), Never)
	case f.Restarts() && (p.Hits(FaultRestartVolatile, f.Masters...) || p.Hits(FaultEvict, f.Masters...)):
		return f.End() + max(p.Rejoin, p.longestTTL()) + 3*time.Second // the uptime is in whole seconds
	case f.Restarts():
		return f.End() + p.Rejoin // a master does not count during its rejoin delay
	}
	return f.End()
}

// noticedAt returns when every client has surely seen an eviction, or Never. A client's delay begins
// only then, because a master does not say when it has evicted a key.
func (f Fault) noticedAt(p *Plan) (latest time.Duration) {
	mayHideIt := func(other Fault) bool {
		hitsMaster := slices.ContainsFunc(other.Masters, func(master int) bool { return slices.Contains(f.Masters, master) })
		return other.Kind != FaultEvict && (hitsMaster || other.scope() == onClient)
	}
	if slices.ContainsFunc(p.Faults, mayHideIt) {
		return Never
	}
	for client := range p.Clients {
		i := slices.IndexFunc(p.Callers, func(c CallerSpec) bool {
			return c.Client == client && c.Locks[0] == probeLock && c.Start > f.At
		})
		if i < 0 {
			return Never
		}
		latest = max(latest, p.Callers[i].Start+time.Second)
	}
	return latest
}

// longestTTL returns the longest TTL of any call.
func (p *Plan) longestTTL() (longest time.Duration) {
	for _, c := range p.Clients {
		longest = max(longest, c.TTL)
	}
	for _, c := range p.Callers {
		longest = max(longest, c.TTL)
	}
	return longest
}

// Hits reports whether a fault of the given kind hits any of the masters.
func (p *Plan) Hits(kind FaultKind, masters ...int) bool {
	return slices.ContainsFunc(p.Faults, func(f Fault) bool {
		return f.Kind == kind && slices.ContainsFunc(masters, func(m int) bool { return slices.Contains(f.Masters, m) })
	})
}

// ReconnectedAt returns when the fault no longer affects new calls. After an outage, go-redis may
// need a second to dial again.
func (f Fault) ReconnectedAt(p *Plan) time.Duration {
	return f.ClearedAt(p) + time.Second
}

// HealedAt returns when the fault no longer affects waiters. They may have missed a message and need
// to resubscribe, which usually takes up to 5 s.
func (f Fault) HealedAt(p *Plan) time.Duration {
	switch {
	case f.killsConnections():
		// A subscription finds out only by an unanswered PING that its connection is dead.
		return f.ClearedAt(p) + 20*time.Second
	case f.Kind == FaultClockBack:
		f.At += f.Amount // keys expire by the clock of their master, so they stay that much longer
	}
	return f.ClearedAt(p) + 5*time.Second
}

// killsConnections reports whether the fault leaves connections that look open, but lose all packets.
func (f Fault) killsConnections() bool { return f.Kind == FaultDrop || f.Kind == FaultBlackHole }
