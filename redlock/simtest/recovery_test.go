package simtest

import (
	"slices"
	"time"
)

func (f fault) killsConnections() bool { return f.Kind == "drop" || f.Kind == "swallow" }

// over returns when the masters of a fault answer as before.
func (f fault) over(p *plan) time.Duration {
	if f.Kind == "restart" || f.Kind == "restart-empty" {
		return f.end() + p.Rejoin // a master does not count during its rejoin delay
	}
	return f.end()
}

// reconnected returns when a new call no longer feels the fault. After an outage, go-redis may need
// a second to dial again.
func (f fault) reconnected(p *plan) time.Duration {
	return f.over(p) + time.Second
}

// healed returns when waiters no longer feel the fault. They may have missed a message, and must
// have their subscriptions again, which usually takes up to 5 s.
func (f fault) healed(p *plan) time.Duration {
	switch {
	case f.killsConnections():
		// A subscription finds out only by an unanswered PING that its connection is dead.
		return f.over(p) + 20*time.Second
	case f.Kind == "clock-back":
		f.At += f.Amount // keys expire by the clock of their master, so they stay that much longer
	}
	return f.over(p) + 5*time.Second
}

// responsive reports whether no new call has felt a fault at a master from a time until now.
func (r *run) responsive(master int, since time.Duration) bool {
	return r.unaffected(master, since, fault.reconnected)
}

// healthy reports whether not even a waiter has felt a fault at a master from a time until now.
func (r *run) healthy(master int, since time.Duration) bool {
	return r.unaffected(master, since, fault.healed)
}

func (r *run) unaffected(master int, since time.Duration, feltUntil func(fault, *plan) time.Duration) bool {
	return !slices.ContainsFunc(r.plan.Faults, func(f fault) bool {
		return slices.Contains(f.Masters, master) && f.At <= r.now() && since < feltUntil(f, &r.plan)
	})
}

// faultBegan reports whether a fault has begun to hit a master from a time until now.
func (r *run) faultBegan(since time.Duration) bool {
	return slices.ContainsFunc(r.plan.Faults, func(f fault) bool { return f.Masters != nil && since <= f.At && f.At <= r.now() })
}

// hasHealthyQuorums reports whether each client has had a quorum of sound masters from a time until now.
func (r *run) hasHealthyQuorums(since time.Duration) bool { return r.hasQuorums(r.healthy, since) }

// hasQuorums reports whether each client has had a quorum of masters that count, from a time until
// now. That is the condition of all guarantees on progress.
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
