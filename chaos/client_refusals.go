package chaos

import (
	"fmt"
	"time"
)

// External lock programs need not distinguish a held lock from failed masters, so the steps in this
// file accept any kind of refusal from them, once they have had a chance to reconnect.

// ExpectHeld makes a single attempt. The step fails unless the attempt is refused because another
// client holds the lock. If the lock is granted during another client's lease, the run breaks
// instead.
func (c *Client) ExpectHeld() { c.ExpectHeldUntil(0) }

// ExpectHeldUntil is like [Client.ExpectHeld], for a lock that the masters keep until expiry. An
// earlier grant is reported as a [Mistake].
func (c *Client) ExpectHeldUntil(expiry time.Duration) {
	c.expectRefusal(func(grant *Grant) error {
		wrongReason := grant.isError() && !c.script.program
		c.script.BlameIf(grant.Granted && grant.At < expiry, trustsOwnClock)
		if c.script.Running() && (grant.Granted || wrongReason) {
			return fmt.Errorf("client %s did not report the lock as held: %s", c.name, grant)
		}
		return nil
	})
}

// ExpectNoQuorum makes a single attempt. The step fails unless the client reports, within ten
// leases, that too few masters replied. A grant is reported as a [Mistake] instead if the lock is
// an external program, or if too few masters are up to form a quorum.
func (c *Client) ExpectNoQuorum() {
	start := c.script.Now()
	c.expectRefusal(func(grant *Grant) error {
		if c.script.program || grant.Granted && c.script.lacksQuorum() {
			c.script.BlameIf(grant.Granted, grantsWithoutMajority)
		} else if took := grant.At - start; grant.Granted || !grant.Quorum || took > 10*c.script.TTL {
			return fmt.Errorf("client %s did not report a missing quorum promptly (the attempt took %v): %s", c.name, took, grant)
		}
		return nil
	})
}

// lacksQuorum reports whether too many masters are dead or hung for any grant to be correct.
func (s *Script) lacksQuorum() bool {
	up := 0
	for _, master := range s.masters {
		if !s.down[master] {
			up++
		}
	}
	return up < s.quorum
}

// expectRefusal makes a single attempt and passes the result to then. A grant during another
// client's lease does not fail the step; it stops the script and breaks the run.
func (c *Client) expectRefusal(then func(*Grant) error) {
	request := func() (*Grant, error) { return c.requestHeldLock(0) }
	c.acquireWith(request, 0, func(grant *Grant) error {
		holder := c.script.holderAt(grant.At, c)
		if !grant.Granted || holder == nil {
			return then(grant)
		}
		text := fmt.Sprintf("is granted the lock while client %s holds it", holder.name)
		c.record(Event{Kind: DoubleGrant, Text: text})
		c.script.aborted = true
		return nil
	})
}
