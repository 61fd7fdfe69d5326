package verify

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// This file decides whether a progress guarantee applies, which it does only while every client has a
// quorum of available masters. A master is responsive once its faults no longer affect new calls, and
// healthy once they no longer affect waiters either.

// responsive reports whether no fault of a master has affected new calls since the given time.
func (r *recorder) responsive(master int, since time.Duration) bool {
	return r.unaffected(master, since, plan.Fault.ReconnectedAt)
}

// healthy reports whether no fault of a master has affected even waiters since the given time.
func (r *recorder) healthy(master int, since time.Duration) bool {
	return r.unaffected(master, since, plan.Fault.HealedAt)
}

// unaffected reports whether a master has been free of faults since the given time, if each fault
// lasts until the time that lastsUntil returns.
func (r *recorder) unaffected(
	master int, since time.Duration, lastsUntil func(plan.Fault, *plan.Plan) time.Duration,
) bool {
	return !slices.ContainsFunc(r.plan.Faults, func(f plan.Fault) bool {
		overlaps := f.At <= r.Now() && since < lastsUntil(f, &r.plan)
		return overlaps && slices.Contains(f.Masters, master)
	})
}

// faultBegan reports whether a fault of any master or link has begun since the given time.
func (r *recorder) faultBegan(since time.Duration) bool {
	return slices.ContainsFunc(r.plan.Faults, func(f plan.Fault) bool {
		return f.Masters != nil && since <= f.At && f.At <= r.Now()
	})
}

// hasHealthyQuorums reports whether each client has had a quorum of healthy masters since the given
// time.
func (r *recorder) hasHealthyQuorums(since time.Duration) bool { return r.hasQuorums(r.healthy, since) }

// hasQuorums reports whether each client has a quorum of masters for which counts returns true. All
// progress guarantees depend on such a quorum.
func (r *recorder) hasQuorums(counts func(master int, since time.Duration) bool, since time.Duration) bool {
	for _, p := range r.processes {
		masters := 0
		for master := range p.Links {
			if counts(master, since) {
				masters++
			}
		}
		if masters < p.QuorumSize() {
			return false
		}
	}
	return true
}

// allHealthySince reports whether all masters have been healthy since the given time.
func (r *recorder) allHealthySince(since time.Duration) bool {
	for master := range r.Masters {
		if !r.healthy(master, since) {
			return false
		}
	}
	return true
}
