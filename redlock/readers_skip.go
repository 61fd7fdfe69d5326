package redlock

import (
	"slices"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A master that has counted beyond the readers' token is closed to new readers, because a writer may have had that count. The present
// readers open it again in two rounds. A quorum skips all tokens up to a bound, and a repair reports that to the master.

// skip asks the masters to skip tokens if an extension or a repair has found closed ones. It does not wait.
func (c *claim) skip(after *round) {
	found := after.choice.(*vote.Renewal)
	bound := found.SkipTo(&after.Ballot)
	if bound == 0 || c.lease.Err() != nil {
		return
	}
	r := c.prepare(new(round), transport.OpSkip, c.token, 0)
	r.Bound, r.choice = bound, vote.Skip{Closed: found.Closed}
	r.send()
}

// reopen repairs the closed masters after a skip.
func (c *claim) reopen(skip *round) {
	c.repairBelow(skip.Bound, skip.choice.(vote.Skip).Reopens(&skip.Ballot), c.lease.KeyLife())
}

// repairLater repeats a repair where it has left no open list. New readers need these masters, even if this one never extends.
func (c *claim) repairLater(r *round) {
	masters := slices.Concat(r.choice.(*vote.Renewal).Closed, r.Masters(missed), r.Masters(vote.Vote.Refused))
	if len(masters) == 0 || c.core.closed() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if planned := len(c.lacking) > 0; !planned && !c.released.Load() {
		c.repairTimer = c.core.clock.AfterFunc(vote.SkipAge, c.repairUnlessClosed)
	}
	masters = append(masters, c.lacking...)
	slices.Sort(masters)
	c.lacking = slices.Compact(masters)
}
