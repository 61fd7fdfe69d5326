package simtest

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// extendsInTime reports whether the caller of a new grant will extend it each third of its TTL.
func (r *run) extendsInTime(g *grant) bool {
	c := g.call
	automatic := c.extendLimit() == redlock.NoLimit
	byCalls := c.Extends && c.Deadline == 0 && c.AutoExtend == 0 && g.Remaining() > c.ttl*3/4
	return automatic || byCalls
}

// noteKeepers adds the masters that keep the key of a grant for its whole lease.
func (r *run) noteKeepers(g *grant) {
	for master := range g.call.process.links {
		if life := r.keyTTL(master, g.key(), g.call.owner); life > 0 && life >= g.until-r.now() {
			g.keepers[master] = true
		}
	}
}

// noteKeepersOfAll runs before a fault. Slower masters may have got a key since the last extension.
func (r *run) noteKeepersOfAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range r.locks {
		for _, g := range l.grants {
			if g.survives && g.ended == never {
				r.noteKeepers(g)
			}
		}
	}
}

// checkSurvival judges a lock that is lost, by what has happened during its last lease.
func (r *run) checkSurvival(g *grant) {
	c := g.call
	stepsClock := func(f fault) bool {
		return f.Kind == "client-clock" && f.Amount > 0 && slices.Contains(f.Clients, c.Client) && g.leaseStart() <= f.At && f.At <= r.now()
	}
	stillWanted := g.survives && c.process.running.Err() == nil
	// A revocation must end the lock, and a step of the wall clock may use up its lease.
	excused := r.wasShown(g) || slices.ContainsFunc(r.plan.Faults, stepsClock)
	if !stillWanted || excused {
		return
	}
	// The masters must answer within a quarter of the TTL. Around an outage of a fifth of the TTL,
	// they must answer within a tenth, so that there is time for a second request.
	quorumStays := r.hadQuorum(g, c.ttl/4, -1)
	outageIsShort := r.hadQuorum(g, min(c.ttl/10, c.timeout), c.ttl/5)
	r.check(locksSurvive, !quorumStays && !outageIsShort, g.Name(), "%v is lost, although it was extended", g)
}

func (g *grant) leaseStart() time.Duration { return min(g.renewed, g.until-g.call.ttl) }

// hadQuorum reports whether a quorum has answered within a limit during the last lease of a grant,
// apart from one outage of this length. A negative length allows none.
func (r *run) hadQuorum(g *grant, limit, outage time.Duration) bool {
	var absences []absence
	for master := range g.keepers { // only the masters that have the key can keep the lock
		absences = append(absences, r.absenceOf(g, master, limit))
	}
	return slices.ContainsFunc(absences, func(earliest absence) bool {
		back := 0
		for _, a := range absences {
			if a == noAbsence || earliest.from <= a.from && a.to <= earliest.from+outage {
				back++
			}
		}
		return back >= g.call.process.quorum()
	})
}

// An absence lasts from the first to the last moment at which a master does not answer in time.
type absence struct{ from, to time.Duration }

var (
	noAbsence    = absence{never, -never}
	wholeAbsence = absence{-never, never}
)

// absenceOf returns when a master has not answered within a limit during the last lease of a grant.
func (r *run) absenceOf(g *grant, master int, limit time.Duration) absence {
	trips := time.Duration(handshakeTrips) // the answer may need a new connection
	answer := trips * g.call.process.Trips[master]
	if answer > min(limit, g.call.timeout) {
		return wholeAbsence
	}
	a := noAbsence
	for _, f := range r.plan.Faults {
		if !f.hits(g.call.Client, master) || f.At > r.now() || f.over(&r.plan) < g.leaseStart() {
			continue
		}
		if f.kind().losesData {
			return wholeAbsence // the master no longer has the key
		}
		if onlyDelays := f.Kind == "slow" || f.Kind == "late"; onlyDelays && answer+trips*f.Amount <= limit {
			answer += trips * f.Amount
			continue
		}
		a = absence{min(a.from, max(f.At, g.leaseStart())), max(a.to, f.over(&r.plan))}
	}
	return a
}
