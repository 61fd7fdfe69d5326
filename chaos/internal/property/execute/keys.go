package execute

// This file checks a holder's keys while a script runs. During a valid lease, a majority of the
// masters must have the holder's key, and no master may lose that key unless a fault hits it.

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/property/rule"
)

// checkKeysStay stops the run if a master has lost the holder's key since the last step. A stall
// can delay a key, but cannot delete one during the lease.
func (c *client) checkKeysStay() {
	var seen, lost []string
	for _, master := range c.reaches {
		switch {
		case master == c.lostKeyOn: // a fault explains the loss
		case c.contested.has(master): // the key may be the rival's
		case c.world.HasKey(master):
			seen = append(seen, master)
		case slices.Contains(c.keysSeen, master):
			lost = append(lost, master)
		}
	}
	c.keysSeen = seen

	// Read the time after the keys, because the lease may have expired in a stall.
	if len(lost) > 0 && c.leaseOutlasts(0) {
		c.narrate("has LOST ITS KEY on " + setOf(lost).String() + " during its lease")
		rule.KeysStay.ViolatedIf(c.world, true)
	}
}

// checkKeysWillStay stops the run if one of the holder's keys will expire during its lease. No
// step would see that loss, because a script either releases the lock soon or waits for the whole
// lease.
func (c *client) checkKeysWillStay() {
	for _, master := range c.keysSeen {
		if ttl := c.world.KeyTTL(master); ttl > 0 && c.leaseOutlasts(ttl) {
			c.narrate("has a key on master " + master + " that will EXPIRE during its lease")
			rule.KeysStay.ViolatedIf(c.world, true)
		}
	}
}

// outlastsKeys reports whether the client's lease outlasts its majority of keys. A key that an
// injected fault has destroyed still counts. Like earlyExpiry, it reads the time after the TTL.
func (c *client) outlastsKeys() bool {
	lasting := 0
	for _, master := range c.world.Masters() {
		ttl := c.world.KeyTTL(master)
		keyLasts := c.world.Now()+ttl >= c.Until()
		if keyLasts || master == c.lostKeyOn {
			lasting++
		}
	}
	majority := len(c.world.Masters())/2 + 1
	return lasting < majority
}

// leaseOutlasts reports whether the client's lease will still be valid after d.
func (c *client) leaseOutlasts(d time.Duration) bool {
	return c.world.Now()+d+chaos.Rounding < c.Until()
}
