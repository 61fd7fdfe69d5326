package verify

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// The checker in this file verifies that a lock that is extended in time survives short outages.
// It works backward: whenever such a lock is lost, the plan's faults must explain the loss. Only a
// grant's key masters, whose key covers its latest lease, can extend it. The fractions of the TTL
// come from "Progress" and "Extensions" in docs/design/guarantees.md.
//
// r.check(guarantee, condition, ...) reports a violation of the guarantee if the condition is false.

// checkSurvival checks that the faults during a lost lock's last lease were bad enough to explain
// the loss.
func (r *recorder) checkSurvival(g *grant) {
	c := g.call
	clockJumpsAhead := func(f plan.Fault) bool {
		duringLease := g.leaseStart() <= f.At && f.At <= r.Now()
		return f.StepsClockOf(c.Client) && f.Amount > 0 && duringLease
	}
	stillWanted := g.mustSurvive && !c.process.closed()
	// A revocation must end the lock, and a clock jump may use up its lease.
	excused := r.chosenForRevocation(g) || slices.ContainsFunc(r.plan.Faults, clockJumpsAhead)
	if !stillWanted || excused {
		return
	}

	answerLimit := c.ttl / 4
	quorumStays := r.hadQuorum(g, answerLimit, noOutage)

	longestOutage := c.ttl / 5
	answerLimitAroundOutage := min(c.ttl/10, c.timeout) // leaves time for a second request
	outageIsShort := r.hadQuorum(g, answerLimitAroundOutage, longestOutage)

	shouldHaveSurvived := quorumStays || outageIsShort
	r.check(locksSurvive, !shouldHaveSurvived, g.Name(), "%v is lost, although it was extended", g)
}

// extendsInTime reports whether the caller of a new grant will extend it every third of its TTL.
func (r *recorder) extendsInTime(g *grant) bool {
	c := g.call
	automatic := c.ExtendLimit() == redlock.NoLimit
	manual := c.Extends && c.Deadline == 0 && c.AutoExtend == 0

	// A caller that extends manually counts from the return of its call, not from the start of the
	// lease. So it is on schedule only if the acquisition has left most of the lease.
	mostOfLease := c.ttl * 3 / 4
	return automatic || (manual && g.Remaining() > mostOfLease)
}

// noteKeyMasters records the masters whose key covers the rest of a grant's lease.
func (r *recorder) noteKeyMasters(g *grant) {
	for master := range g.call.process.Links {
		if life := r.keyTTL(master, g.key(), g.call.owner); life > 0 && life >= g.until-r.Now() {
			g.keyMasters[master] = true
		}
	}
}

// noteAllKeyMasters calls noteKeyMasters for each extended lock before a fault, because slower masters
// may have received the key since the last extension.
func (r *recorder) noteAllKeyMasters() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range r.locks {
		for _, g := range l.grants {
			if g.mustSurvive && g.ended == plan.Never {
				r.noteKeyMasters(g)
			}
		}
	}
}

// leaseStart returns when the latest lease of a grant began.
func (g *grant) leaseStart() time.Duration { return min(g.renewed, g.until-g.call.ttl) }

// noOutage is an outage length that no downtime fits into, not even that of an instant fault.
const noOutage time.Duration = -1

// hadQuorum reports whether a quorum answered within limit throughout a grant's last lease, except
// during one outage of the given length.
func (r *recorder) hadQuorum(g *grant, limit, outage time.Duration) bool {
	var downtimes []downtime
	for master := range g.keyMasters { // only the masters that have the key can keep the lock
		downtimes = append(downtimes, r.downtimeOf(g, master, limit))
	}

	// Try the start of each downtime as the start of the outage.
	return slices.ContainsFunc(downtimes, func(earliest downtime) bool {
		available := 0
		for _, down := range downtimes {
			withinOutage := earliest.from <= down.from && down.to <= earliest.from+outage
			if down == neverDown || withinOutage {
				available++
			}
		}
		return available >= g.call.process.QuorumSize()
	})
}

// A downtime lasts from the first to the last moment at which a master does not answer in time.
type downtime struct{ from, to time.Duration }

var (
	neverDown  = downtime{from: plan.Never, to: -plan.Never} // reversed, so that min and max can widen it
	alwaysDown = downtime{from: -plan.Never, to: plan.Never}
)

// downtimeOf returns the part of a grant's last lease during which a master did not answer within
// limit.
func (r *recorder) downtimeOf(g *grant, master int, limit time.Duration) downtime {
	trips := time.Duration(plan.HandshakeTrips) // the answer may need a new connection
	latency := trips * g.call.process.Trips[master]
	if latency > min(limit, g.call.timeout) {
		return alwaysDown
	}

	down := neverDown
	for _, f := range r.plan.Faults {
		duringLease := f.At <= r.Now() && f.ClearedAt(&r.plan) >= g.leaseStart()
		if !duringLease || !f.Hits(g.call.Client, master) {
			continue
		}
		if f.LosesData() {
			return alwaysDown // the master no longer has the key
		}

		onlyDelays := f.Kind == plan.FaultSlowReplies || f.Kind == plan.FaultLateRequests
		if onlyDelays && latency+trips*f.Amount <= limit {
			latency += trips * f.Amount
			continue
		}
		down.from = min(down.from, max(f.At, g.leaseStart()))
		down.to = max(down.to, f.ClearedAt(&r.plan))
	}
	return down
}
