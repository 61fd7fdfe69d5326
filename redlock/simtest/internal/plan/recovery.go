package plan

import "time"

// This file defines how long a fault may affect clients after it has ended. The progress guarantees
// apply again only after that time.

// ClearedAt returns when the fault's masters answer normally again.
func (f Fault) ClearedAt(p *Plan) time.Duration {
	if f.Kind == FaultRestart || f.Kind == FaultRestartEmpty {
		return f.End() + p.Rejoin // a master does not count during its rejoin delay
	}
	return f.End()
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
