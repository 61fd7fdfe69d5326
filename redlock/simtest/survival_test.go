package simtest

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// The checker in this file verifies that a lock that is extended in time survives short outages.
// It works backward: whenever such a lock is lost, the plan's faults must explain the loss. A
// grant's keepers are the masters whose key covers its latest lease.

// extendsInTime reports whether the caller of a new grant will extend it every third of its TTL.
func (r *run) extendsInTime(g *grant) bool {
	c := g.call
	automatic := c.extendLimit() == redlock.NoLimit
	manual := c.Extends && c.Deadline == 0 && c.AutoExtend == 0
	return automatic || (manual && g.Remaining() > c.ttl*3/4)
}

// noteKeyMasters records the masters whose key covers the rest of a grant's lease.
func (r *run) noteKeyMasters(g *grant) {
	for master := range g.call.process.links {
		if life := r.keyTTL(master, g.key(), g.call.owner); life > 0 && life >= g.until-r.now() {
			g.keyMasters[master] = true
		}
	}
}

// noteAllKeyMasters calls noteKeyMasters for each extended lock before a fault, because slower masters
// may have received the key since the last extension.
func (r *run) noteAllKeyMasters() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range r.locks {
		for _, g := range l.grants {
			if g.mustSurvive && g.ended == never {
				r.noteKeyMasters(g)
			}
		}
	}
}

// checkSurvival checks that the faults during a lost lock's last lease were bad enough to explain
// the loss.
func (r *run) checkSurvival(g *grant) {
	c := g.call
	stepsClock := func(f fault) bool {
		duringLease := g.leaseStart() <= f.At && f.At <= r.now()
		return f.stepsClockOf(c.Client) && f.Amount > 0 && duringLease
	}
	stillWanted := g.mustSurvive && !c.process.closed()
	// A revocation must end the lock, and a step of the wall clock may use up its lease.
	excused := r.chosenForRevocation(g) || slices.ContainsFunc(r.plan.Faults, stepsClock)
	if !stillWanted || excused {
		return
	}

	// The masters must answer within a quarter of the TTL. Around an outage of a fifth of the TTL,
	// they must answer within a tenth, so that there is time for a second request.
	const noOutage = -1
	quorumStays := r.hadQuorum(g, c.ttl/4, noOutage)
	outageIsShort := r.hadQuorum(g, min(c.ttl/10, c.timeout), c.ttl/5)
	shouldHaveSurvived := quorumStays || outageIsShort
	r.check(locksSurvive, !shouldHaveSurvived, g.Name(), "%v is lost, although it was extended", g)
}

// leaseStart returns when the latest lease of a grant began.
func (g *grant) leaseStart() time.Duration { return min(g.renewed, g.until-g.call.ttl) }

// hadQuorum reports whether a quorum answered within limit throughout a grant's last lease, except
// during one outage of the given length. A negative length allows no outage.
func (r *run) hadQuorum(g *grant, limit, outage time.Duration) bool {
	var absences []absence
	for master := range g.keyMasters { // only the masters that have the key can keep the lock
		absences = append(absences, r.absenceOf(g, master, limit))
	}

	// Try the start of each absence as the start of the outage.
	return slices.ContainsFunc(absences, func(earliest absence) bool {
		available := 0
		for _, a := range absences {
			withinOutage := earliest.from <= a.from && a.to <= earliest.from+outage
			if a == noAbsence || withinOutage {
				available++
			}
		}
		return available >= g.call.process.quorum()
	})
}

// An absence lasts from the first to the last moment at which a master does not answer in time.
type absence struct{ from, to time.Duration }

var (
	noAbsence    = absence{from: never, to: -never} // reversed, so that min and max can widen it
	wholeAbsence = absence{from: -never, to: never}
)

// absenceOf returns the part of a grant's last lease during which a master did not answer within
// limit.
func (r *run) absenceOf(g *grant, master int, limit time.Duration) absence {
	trips := time.Duration(handshakeTrips) // the answer may need a new connection
	answer := trips * g.call.process.Trips[master]
	if answer > min(limit, g.call.timeout) {
		return wholeAbsence
	}

	a := noAbsence
	for _, f := range r.plan.Faults {
		duringLease := f.At <= r.now() && f.clearedAt(&r.plan) >= g.leaseStart()
		if !duringLease || !f.hits(g.call.Client, master) {
			continue
		}
		if f.effect().losesData {
			return wholeAbsence // the master no longer has the key
		}

		onlyDelays := f.Kind == faultSlowReplies || f.Kind == faultLateRequests
		if onlyDelays && answer+trips*f.Amount <= limit {
			answer += trips * f.Amount
			continue
		}
		a.from = min(a.from, max(f.At, g.leaseStart()))
		a.to = max(a.to, f.clearedAt(&r.plan))
	}
	return a
}
