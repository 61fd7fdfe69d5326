package redlock

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// maxRefusedRepairs bounds how often a claim repairs again where a rival had the key. After that, only extensions lead to repairs.
const maxRefusedRepairs = 12

// setToken allows repairs. The proof of the tokens needs that none comes before the token is final.
func (c *claim) setToken(token Token) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.token = token
	c.planRepair()
}

// noteContested plans a repair of masters that did not grant a won round, while others have not answered. A silent master must not delay it.
func (c *claim) noteContested(masters []int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.settled {
		return
	}
	c.lacking, c.contested = masters, true
	c.planRepair()
}

// withoutGrant reports whether a master has answered, and lacks the key or its token.
func withoutGrant(v vote.Vote) bool { return v.Refused() || v.Lacks() }

// noteLacking plans a repair of the masters that did not grant a round, if a quorum did.
func (c *claim) noteLacking(r *round) {
	if !r.Won() {
		return
	}
	answered := r.Masters(withoutGrant)
	lacking := append(r.Masters(missed), answered...)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lacking, c.contested, c.settled = lacking, len(answered) > 0, true
	c.planRepair()
}

// repairAgain plans another repair of the masters on which a rival still had the key.
func (c *claim) repairAgain(refused []int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(refused) > 0 && c.refusals < maxRefusedRepairs {
		c.refusals++
		c.lacking = refused
		c.planRepair()
	}
}

// repairAfterExtension repairs the masters that have lost the key, unless another client may have the lock.
func (c *claim) repairAfterExtension(r *round) {
	lacking := r.Masters(vote.Vote.Lacks)
	switch outcome, endsLease := vote.Extension(&r.Ballot); {
	case outcome == vote.Success:
		c.repair(lacking, r.TTL-c.core.since(r.start)) // the lease may not have its new end yet
	case !endsLease:
		c.repair(lacking, c.lease.KeyLife())
	}
}

// planRepair repairs the masters that did not grant the lock, once rivals had the time to delete their keys. Otherwise a lock that has only
// a bare quorum would be lost with one more master. The caller holds mu.
func (c *claim) planRepair() {
	if c.token == 0 || len(c.lacking) == 0 || c.released.Load() {
		return
	}
	c.repairTimer.Stop()
	c.repairTimer = c.core.clock.AfterFunc(c.repairDelay(), c.repairUnlessClosed)
}

// repairDelay returns the time until the next repair. A rival needs about a round trip to make way, and the delay doubles while it stays.
// The caller holds mu.
func (c *claim) repairDelay() time.Duration {
	switch {
	case !c.contested:
		return c.settings.masterTimeout
	case c.settled && c.refusals == 0 && !c.settings.exclusive(): // a stray key would mislead the next slot holders or readers
		return 0
	}
	return min(max(c.core.roundTrip(), time.Millisecond)<<c.refusals, c.settings.masterTimeout)
}

// repairUnlessClosed counts as work, so that no planned repair is sent after Close has returned.
func (c *claim) repairUnlessClosed() {
	c.core.beginWork()
	defer c.core.endWork()
	if !c.core.closed() {
		c.repairLacking()
	}
}

func (c *claim) repairLacking() {
	c.mu.Lock()
	masters := c.lacking
	c.lacking = nil
	c.mu.Unlock()
	c.repair(masters, c.lease.KeyLife())
}

// repair sets the key on masters that do not have it. It does not wait.
func (c *claim) repair(masters []int, life time.Duration) { c.repairBelow(0, masters, life) }

// repairBelow is repair with the bound of a reader's skip, or 0.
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
