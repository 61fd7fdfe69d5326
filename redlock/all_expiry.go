package redlock

import (
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/lease"
)

// An earliestEnd is the time at which the first lease of a set ends, unless it has been extended since. Each clock may have another first.
type earliestEnd struct {
	at             clock.Reading
	onBoot, onWall *lease.Lease
	shortenings    int64 // of the set's context, before the leases were read
}

// findEarliestEnd reads all leases.
func (ls *Locks) findEarliestEnd() *earliestEnd {
	first, shortenings := &ls.locks[0].grant.lease, ls.ctx.Shortenings()
	e := &earliestEnd{first.EndsAt(), first, first, shortenings}
	for _, l := range ls.locks[1:] {
		at := l.grant.lease.EndsAt()
		if at.Boot < e.at.Boot {
			e.at.Boot, e.onBoot = at.Boot, &l.grant.lease
		}
		if at.Wall.Before(e.at.Wall) {
			e.at.Wall, e.onWall = at.Wall, &l.grant.lease
		}
	}
	ls.earliest.Store(e)
	return e
}

// knownEnd returns a time before which no lease ends.
func (ls *Locks) knownEnd() *earliestEnd {
	if e := ls.earliest.Load(); e.shortenings == ls.ctx.Shortenings() {
		return e
	}
	return ls.findEarliestEnd()
}

// extended reports whether the first lease may end later by now.
func (e *earliestEnd) extended() bool {
	return e.onBoot.EndsAt().Boot != e.at.Boot || !e.onWall.EndsAt().Wall.Equal(e.at.Wall)
}

// endIfExpired cancels the context if a lease has run out. No lease does so before the earliest end, and a lock that ends in another way
// cancels the context by itself. So endIfExpired reads all leases about once per TTL.
func (ls *Locks) endIfExpired() error {
	if ls.ctx.Context.Err() != nil || ls.core().clock.Now().Since(ls.knownEnd().at) < 0 {
		return nil
	}
	ls.findEarliestEnd()
	return firstError(ls.locks)
}
