package redlock

import (
	"slices"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A master admits new readers only while it is sure that no writer has had a larger token than
// theirs. Suppose that readers hold the token 100, and that the failed attempt of a writer has
// raised the counter of one master to 105. That master cannot know that the writer has failed, so it
// is closed to new readers. The holders open it again:
//
//	extend or repair  The replies show which masters are closed (vote.Renewal).
//	skip              A quorum raises its counters to a bound, such as 200. So the tokens from
//	                  101 to 199 can never be granted.
//	repair            The closed masters learn the bound, and so that 105 was never granted.
//
// All of these rounds run in the background. "Opening a master again" in
// docs/design/proofs/readers.md has the proof.

// skipIfClosed runs after a reader's extension or repair. If the replies show masters that admit no
// new readers, it sends a [vote.Skip], which is the first step to reopen those masters. It sends
// nothing while the reader's token is younger than [vote.SkipAge], and does not wait for the
// replies.
func (c *claim) skipIfClosed(renewal *round) {
	found := renewal.choice.(*vote.Renewal)
	bound := found.SkipTo(&renewal.Ballot, c.core.masters.Time(c.core.clock.Now()))
	if bound == 0 || c.lease.Err() != nil {
		return
	}
	r := c.prepare(new(round), transport.OpSkip, c.token, 0)
	r.Bound, r.choice = bound, vote.Skip{Closed: found.Closed}
	r.send()
}

// reopen runs after a [vote.Skip], and sends a repair to the masters that admit no new readers. The
// repair tells them which tokens were skipped, so that they admit readers again. reopen sends
// nothing unless a quorum has accepted the skip.
func (c *claim) reopen(skip *round) {
	closed := skip.choice.(vote.Skip).Reopens(&skip.Ballot)
	c.repairBelow(skip.Bound, closed, c.lease.KeyLife())
}

// repairLater runs after a reader's repair. It plans another repair for each master that has missed
// or refused this one, or that still admits no new readers. The reader cannot leave that to its
// next extension, because it may never extend its lease, and new readers need these masters.
func (c *claim) repairLater(repair *round) {
	closed := repair.choice.(*vote.Renewal).Closed
	masters := slices.Concat(closed, repair.Masters(missed), repair.Masters(vote.Vote.Refused))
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
