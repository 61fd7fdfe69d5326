package verify

import (
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/change"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// The checkers in this file cover the safety guarantees, and make no exceptions. They skip a case
// only where redlock/doc.go says that the guarantee does not apply.
//
// A grant is one acquired lock, and a faulty master is one that loses its data.
// r.check(guarantee, condition, ...) reports a violation of the guarantee if the condition is false.

// A tolerance records which guarantees still apply under the faults of a plan.
type tolerance struct {
	exclusion bool // enough masters keep their keys, or have no vote on new locks after a loss
	revokes   bool // the same, without the default delay, which Revoke does not apply
	delayed   bool // only the default delay gives exclusion
	tokens    bool // enough masters keep their counters
	faulty    int  // the number of masters that lose data
	sameSetup bool // all clients have the same masters and quorum
}

// toleranceOf compares the masters that lose data in a plan with the overlap of its quorums.
func toleranceOf(p *plan.Plan) tolerance {
	shared := len(p.Masters) // the fewest masters that two quorums share
	sameSetup := true
	for _, a := range p.Clients {
		for _, b := range p.Clients {
			shared = min(shared, change.Overlap(a.Setup(), b.Setup()))
			sameMasters := slices.Equal(a.Setup().Masters, b.Setup().Masters)
			sameSetup = sameSetup && sameMasters && a.QuorumSize() == b.QuorumSize()
		}
	}

	loseKeys, loseUnnoticed, loseCounters := map[int]bool{}, map[int]bool{}, map[int]bool{}
	for _, f := range p.Faults {
		if !f.LosesData() {
			continue
		}
		coveredByRejoinDelay := f.Restarts() && p.Rejoin > 0
		for _, master := range f.Masters {
			loseCounters[master] = true
			if !coveredByRejoinDelay {
				loseKeys[master] = true
			}
			if !coveredByRejoinDelay && !coveredByDefault(p, f, master) {
				loseUnnoticed[master] = true
			}
		}
	}

	// At least one of the masters that two quorums share must keep its data.
	return tolerance{
		exclusion: len(loseUnnoticed) < shared,
		revokes:   len(loseKeys) < shared,
		delayed:   len(loseKeys) >= shared,
		tokens:    len(loseCounters) < shared,
		faulty:    len(loseCounters),
		sameSetup: sameSetup,
	}
}

// coveredByDefault reports whether the default delay covers a master's data loss. Every client must
// have evidence of the loss, and no key may last longer than any caller's TTL.
func coveredByDefault(p *plan.Plan, f plan.Fault, master int) bool {
	ttl := p.Clients[0].TTL
	otherLease := func(c plan.CallerSpec) bool { return c.MinHold > 0 || c.TTL != 0 && c.TTL != ttl }
	otherTTL := func(c plan.ClientSpec) bool { return c.TTL != ttl }
	if !f.IsReported() || slices.ContainsFunc(p.Callers, otherLease) || slices.ContainsFunc(p.Clients, otherTTL) {
		return false
	}
	if f.Kind == plan.FaultEvict { // the master stays full, so even a new client notices, until a restart
		return !slices.ContainsFunc(p.Faults, func(other plan.Fault) bool {
			return other.Restarts() && slices.Contains(other.Masters, master)
		})
	}
	metEarlierRun := !slices.ContainsFunc(p.Clients, func(c plan.ClientSpec) bool { return c.Cold })
	return metEarlierRun && !p.Hits(plan.FaultClockBack, master) // which makes the uptime negative
}

// checkSafety is like check, but reports under faultyMasters if the plan has a tolerable number of
// them, and under lossIsWaitedOut if it has more.
func (r *recorder) checkSafety(guarantee *Checker, holds bool, lock, format string, args ...any) {
	if r.tolerance.faulty > 0 && r.tolerance.tokens {
		guarantee = faultyMasters
	} else if r.tolerance.delayed {
		guarantee = lossIsWaitedOut
	}
	r.check(guarantee, holds, lock, format, args...)
}

// checkGrant compares a grant with all earlier ones of its slot.
func (r *recorder) checkGrant(l *lock, g *grant) {
	r.check(slotsHaveOneHolder, g.Slot() < g.call.SlotCount(), l.name,
		"%v has slot %d of %d", g, g.Slot(), g.call.SlotCount())

	for _, earlier := range l.grants {
		if earlier.Slot() != g.Slot() {
			continue // each slot is a lock of its own
		}

		// The guarantees on readers need masters that keep both their keys and their counters.
		needsCounters := g.call.Shared || earlier.call.Shared
		excludes := r.tolerance.exclusion && (r.tolerance.tokens || !needsCounters)
		if excludes && g.Err() == nil {
			r.checkExclusion(earlier, g)
		}
		if r.tolerance.tokens {
			r.checkTokens(earlier, g)
		}
	}
}

// checkExclusion checks that a new grant overlaps neither an earlier grant of its slot, nor that
// grant's minimum hold, nor the work of a revoked holder.
func (r *recorder) checkExclusion(earlier, g *grant) {
	name, overlap := g.Name(), earlier.Err() == nil
	switch {
	case g.call.Shared && earlier.call.Shared: // readers share a lock and its token
		r.checkSafety(readersExcludeWriters, !overlap || g.Token() == earlier.Token(), name,
			"%v reads beside %v", g, earlier)
		return
	case g.call.Shared || earlier.call.Shared:
		r.checkSafety(readersExcludeWriters, !overlap, name, "%v is beside %v", g, earlier)
	case g.call.Slots > 1:
		r.checkSafety(slotsHaveOneHolder, !overlap, name, "%v has the slot of %v", g, earlier)
	default:
		r.checkSafety(oneHolder, !overlap, name, "%v is beside %v", g, earlier)
	}

	_, revoked := r.revoked[earlier.call.owner]
	if revoked {
		working := !earlier.stopped && r.Now() < earlier.until
		r.checkSafety(revocationWaits, !working, name,
			"%v begins while %v may work until %v", g, earlier, earlier.until)
	}
	if earlier.call.MinHold > 0 {
		r.checkSafety(holdIsKept, r.holdLeft(earlier) == 0, name, "%v begins within the hold of %v", g, earlier)
	}
}

// checkTokens checks that the tokens of two grants differ, and that they rise if the earlier grant
// was returned before the other was requested.
func (r *recorder) checkTokens(earlier, g *grant) {
	name := g.Name()
	ordered := earlier.returned < g.call.requested
	if g.call.Shared && earlier.call.Shared { // two readers may have the same token
		if ordered {
			r.checkSafety(readersTokensRise, earlier.Token() <= g.Token(), name, "%v follows %v", g, earlier)
		}
		return
	}

	r.checkSafety(tokensDiffer, earlier.Token() != g.Token(), name, "%v has the token of %v", g, earlier.call)
	if ordered {
		r.checkSafety(tokensRise, earlier.Token() < g.Token(), name, "%v follows %v", g, earlier)
	}
}

// checkQuorumKeepsKey checks that a quorum keeps a grant's key for the rest of its lease or minimum hold,
// which finds a violation even without a rival. A faulty master may have lost a key that it
// acknowledged, so plans with such a master rely on checkExclusion alone.
func (r *recorder) checkQuorumKeepsKey(guarantee *Checker, g *grant, left time.Duration) {
	if left == 0 || r.tolerance.faulty > 0 {
		return
	}

	mastersWithKey := 0
	for master := range g.call.process.Links {
		if r.keyTTL(master, g.key(), g.call.owner) >= left {
			mastersWithKey++
		}
	}
	r.check(guarantee, mastersWithKey >= g.call.process.QuorumSize(), g.Name(),
		"%v lasts for another %v, and only %d masters keep its key that long", g, left, mastersWithKey)
}

// checkRevocation checks a call of Revoke for the holders that Status read at readAt. Beyond the
// guarantees, it checks that their locks are invalid once Revoke returns nil. Revoke can know that
// only if it uses the holders' masters, and those have kept their keys.
func (r *recorder) checkRevocation(l *lock, holders []redlock.Holder, readAt time.Duration, err error) {
	seesHolders := r.tolerance.revokes && r.tolerance.sameSetup
	if err != nil || !seesHolders {
		r.check(badInput, !errors.Is(err, redlock.ErrInvalid), l.name, "Revoke refuses the holders of Status: %v", err)
		return
	}

	for _, g := range l.grants {
		named := slices.ContainsFunc(holders, func(h redlock.Holder) bool {
			return h.Owner == g.call.owner && h.Token == g.Token()
		})
		if named && g.at < readAt {
			left := g.Remaining()
			r.checkSafety(revocationWaits, left == 0, l.name, "Revoke has returned, and %v is valid for %v", g, left)
		}
	}
}
