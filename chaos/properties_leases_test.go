//go:build unix && !race

package chaos_test

// This file generates and checks the scripts for TestExclusionHoldsWhileALeaseIsValid. The clients
// only acquire and release the lock, and no master fails, so two valid leases always indicate a
// bug.

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

const (
	leaseTTL = 10 * time.Second
	slowRate = 0.991 // 0.9 % slow, just within the drift of 1 % that the client allows for

	// lastMoment is the lease time left after longWork, enough for one attempt by the other client.
	lastMoment = 20 * time.Millisecond
)

// simulateLeases runs one of leaseScripts on five simulated masters.
func simulateLeases(s script) run {
	scenario := chaos.Scenario{Name: "generated", TTL: leaseTTL, Play: func(world *chaos.Script) {
		clients := []*client{newClient(world, 1, s.cuts[0]), newClient(world, 2, s.cuts[1])}
		for _, st := range s.steps {
			clients[st.client].doWithLease(st.action)
		}
	}}

	r := run{script: s, lock: fiveMasters, guard: noFencing}
	r.History, r.Verdict, r.Err = sim.Play(scenario, schemeOf(r.lock), r.guard, nil)
	return r
}

// doWithLease performs the action, or nothing if it does not apply in the client's current state.
func (c *client) doWithLease(a action) {
	switch {
	case a == longWork && c.InLease():
		c.Narrate("works until its lease has almost expired by its own clock")
		c.world.Wait(max(c.Until()-c.world.Now()-lastMoment, 0))
	case a == work && c.Inside():
		c.Leave()
		c.awaitReleases()
	case !c.Inside():
		c.doOutsideCriticalSection(a)
	}
}

// doOutsideCriticalSection performs an action of a client that does not hold the lock.
func (c *client) doOutsideCriticalSection(a action) {
	switch {
	case a == work:
		c.TryAcquire()
	case a == slowClock:
		c.SetClockRate(slowRate)
		c.Narrate("has a clock that runs 0.9 % slow")
	case slices.ContainsFunc(c.reaches, c.world.HasKey):
		// The lock is taken. Skip the two pauses below, because only a grant can trigger them.
	case a == shortPauseInAcquire:
		c.acquireWithPause(leaseTTL / 2)
	case a == longPauseInAcquire:
		c.acquireWithPause(leaseTTL + leaseTTL/10)
	}
}

// acquireWithPause requests the lock, and pauses the client before it reads the first reply.
func (c *client) acquireWithPause(pause time.Duration) {
	c.Narrate(fmt.Sprintf("requests a lease of %v", leaseTTL))
	c.StopInAcquire(chaos.FirstAnswer)
	c.Narrate(fmt.Sprintf("is paused for %v before it reads the replies", pause))
	c.world.Wait(pause)
	c.Continue()
}

// leaseViolation returns the rule violated by the first incorrect grant, or none. A grant is
// incorrect if it has already expired, or if another client's lease is still valid. All times are
// on the simulation's clock, not on a client's.
func (r run) leaseViolation() rule {
	type lease struct{ requested, until time.Duration }
	leases := map[string]lease{} // by client
	for _, e := range r.History {
		switch e.Kind {
		case chaos.Asked:
			leases[e.Actor] = lease{requested: e.At}
		case chaos.Left:
			delete(leases, e.Actor)
		case chaos.Acquired:
			if e.Until <= e.At {
				return noExpiredGrant
			}
			for _, other := range leases {
				if e.At < other.until {
					return causeOfOverlap(e.At-other.requested, other.until-other.requested)
				}
			}
			leases[e.Actor] = lease{requested: leases[e.Actor].requested, until: e.Until}
		}
	}

	if r.Err != nil {
		return clientsFinish
	}
	return none
}

// causeOfOverlap infers which check is missing when a second grant precedes the expiry of the first
// lease. Both times are measured from the first client's request.
func causeOfOverlap(secondGrant, firstEnd time.Duration) rule {
	keysHadNotExpired := secondGrant < leaseTTL
	slowClockExplainsIt := firstEnd < leaseTTL+leaseTTL/100 // the lease is less than 1 % too long
	switch {
	case keysHadNotExpired:
		return needsMajority
	case slowClockExplainsIt:
		return allowsForDrift
	}
	return subtractsElapsedTime
}
