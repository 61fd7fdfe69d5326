package redlock

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A lock may be granted by only three of five masters, because a rival had the other two for a moment,
// or because they were slow. If one of the three then failed, the holder could not extend its lease.
// So the claim *repairs* the other masters in the background: it sets its key on each of them that is
// free.
//
//	after                                          the repair follows
//	a grant that some masters have refused         after a round trip, when the rival has made way
//	a grant that some masters have not answered    after a master timeout
//	a repair that a master has refused             after twice the delay before, up to a master timeout
//	an extension that has found the key missing    at once
//
// No lease depends on the replies to a repair, and a repair never replaces the key of another holder.
// docs/design/proofs/exclusion.md says what repairs add to the proof.

// maxRefusedRepairs bounds how often a claim repeats a repair that a rival's key has prevented. After
// that, only extensions lead to repairs.
const maxRefusedRepairs = 12

// A repairHistory is what a claim has learned about the masters that lack its key. claim.mu guards it.
type repairHistory struct {
	// someRefused is true if one of these masters has answered the request for the lock, usually with
	// the key of a rival. It is false if they have all failed or timed out.
	someRefused bool

	// complete is true once every master has replied to the round that won the lock, or has timed out.
	complete bool

	// refusedRepairs counts the repairs that have met the key of a rival.
	refusedRepairs int
}

// setToken stores the final token of a grant, and so allows repairs. A repair raises a master's counter
// to the token, and the proof of the tokens requires that none is sent before the token is final.
func (c *claim) setToken(token Token) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.token = token
	c.planRepair()
}

// noteEarlyRefusals plans a repair of the masters that have refused the lock, although a quorum has
// granted it. It runs before all masters have replied, so that a silent master does not delay the
// repair.
func (c *claim) noteEarlyRefusals(masters []int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.repairHistory.complete {
		return
	}
	c.lacking, c.repairHistory.someRefused = masters, true
	c.planRepair()
}

// withoutGrant reports whether a master has answered, but has not granted the request: it has the
// key of another client, or lacks the claim's key or token.
func withoutGrant(v vote.Vote) bool { return v.Refused() || v.Lacks() }

// noteLacking runs at the end of a round. If the round has won the lock, it plans a repair of all
// masters that have not granted it.
func (c *claim) noteLacking(r *round) {
	if !r.Won() {
		return
	}
	refused := r.Masters(withoutGrant)
	lacking := append(r.Masters(missed), refused...)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lacking = lacking
	c.repairHistory.someRefused, c.repairHistory.complete = len(refused) > 0, true
	c.planRepair()
}

// repairAgain plans another repair of the masters on which the last repair has met a rival's key.
func (c *claim) repairAgain(refused []int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(refused) > 0 && c.repairHistory.refusedRepairs < maxRefusedRepairs {
		c.repairHistory.refusedRepairs++
		c.lacking = refused
		c.planRepair()
	}
}

// repairAfterExtension repairs the masters on which an extension has found no key. It does nothing if
// the extension ends the lease, because another client may have the lock by then.
func (c *claim) repairAfterExtension(r *round) {
	lacking := r.Masters(vote.Vote.Lacks)
	switch outcome, endsLease := vote.Extension(&r.Ballot); {
	case outcome == vote.Success:
		// The life comes from the round, because the extender may not have prolonged the lease yet.
		c.repair(lacking, r.TTL-c.core.since(r.start))
	case !endsLease:
		c.repair(lacking, c.lease.KeyLife())
	}
}

// planRepair sets the timer of the next repair, if the lock is held and some master lacks its key.
// The caller holds mu.
func (c *claim) planRepair() {
	if c.token == 0 || len(c.lacking) == 0 || c.released.Load() {
		return
	}
	c.repairTimer.Stop()
	c.repairTimer = c.core.clock.AfterFunc(c.repairDelay(), c.repairUnlessClosed)
}

// repairDelay returns the time until the next repair, as the table at the top of this file shows it.
// The caller holds mu.
func (c *claim) repairDelay() time.Duration {
	history := c.repairHistory
	switch {
	case !history.someRefused:
		return c.settings.masterTimeout
	case history.complete && history.refusedRepairs == 0 && !c.settings.exclusive():
		// A master may have our key under another slot or token, which would mislead the next holders.
		return 0
	}
	trip := max(c.core.roundTrip(), time.Millisecond)
	return min(trip<<history.refusedRepairs, c.settings.masterTimeout)
}

// repairUnlessClosed sends the planned repair when repairTimer fires. Close waits for a running
// call of it, so that no repair is sent after Close has returned.
func (c *claim) repairUnlessClosed() {
	c.core.beginWork()
	defer c.core.endWork()
	if !c.core.closed() {
		c.repairLacking()
	}
}

// repairLacking sends the planned repair now.
func (c *claim) repairLacking() {
	c.mu.Lock()
	masters := c.lacking
	c.lacking = nil
	c.mu.Unlock()
	c.repair(masters, c.lease.KeyLife())
}

// repair asks these masters to set the key for the given life, unless the lease has ended. It does not
// wait for the replies.
func (c *claim) repair(masters []int, life time.Duration) { c.repairBelow(0, masters, life) }

// repairBelow works like repair, and also sends a bound, which is usually 0. Only [claim.reopen]
// passes another bound. It tells the masters that no token between the readers' token and the bound
// can ever be granted.
func (c *claim) repairBelow(bound Token, masters []int, life time.Duration) {
	life = life.Truncate(time.Millisecond)
	if len(masters) == 0 || life <= 0 || c.lease.Err() != nil {
		return
	}
	life = c.lifeWithHold(life, c.core.clock.Now())
	r := c.prepare(new(round), transport.OpRepair, c.token, life)
	r.Bound = bound
	r.Unless = &c.released
	r.sendTo(masters)
}
