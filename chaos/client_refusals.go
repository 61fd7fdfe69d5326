package chaos

import (
	"fmt"
	"time"
)

// A lock program need not tell a held lock from failed masters, so these steps accept any refusal of a program.

// ExpectHeld makes one attempt. The step fails unless the client is refused because another client has the lock.
func (c *Client) ExpectHeld() { c.ExpectHeldUntil(0) }

// ExpectHeldUntil is ExpectHeld for a lock that the masters keep until that time. An earlier grant is a mistake.
func (c *Client) ExpectHeldUntil(expiry time.Duration) {
	c.expectRefusal(func(grant *Grant) error {
		wrongReason := grant.Quorum && !c.script.program
		c.script.BlameIf(grant.Granted && grant.At < expiry, trustsOwnClock)
		if c.script.Running() && (grant.Granted || wrongReason) {
			return fmt.Errorf("client %s did not find the lock held: %s", c.name, grant)
		}
		return nil
	})
}

// ExpectNoQuorum makes one attempt. The step fails unless the client learns within ten leases that too few masters reply.
func (c *Client) ExpectNoQuorum() {
	start := c.script.Now()
	c.expectRefusal(func(grant *Grant) error {
		if c.script.program || grant.Granted && c.script.lacksQuorum() {
			c.script.BlameIf(grant.Granted, grantsWithoutMajority)
		} else if took := grant.At - start; grant.Granted || !grant.Quorum || took > 10*c.script.TTL {
			return fmt.Errorf("client %s did not find the quorum missing, after %v: %s", c.name, took, grant)
		}
		return nil
	})
}

// lacksQuorum reports whether so many masters are killed or hung that no grant can be correct.
func (s *Script) lacksQuorum() bool {
	up := 0
	for _, master := range s.masters {
		if !s.down[master] {
			up++
		}
	}
	return up < s.quorum
}

// expectRefusal makes one attempt. If the client gets the lock during the lease of another client, the step does not fail. Instead the
// script ends, and the run breaks.
func (c *Client) expectRefusal(then func(*Grant) error) {
	c.acquire(0, func(grant *Grant) error {
		holder := c.script.holderAt(grant.At, c)
		if !grant.Granted || holder == nil {
			return then(grant)
		}
		c.saw(Event{Kind: DoubleGrant, Text: fmt.Sprintf("was granted the lock while client %s holds it", holder.name)})
		c.script.over = true
		return nil
	})
}
