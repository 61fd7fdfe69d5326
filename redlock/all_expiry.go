package redlock

import (
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/lease"
)

// A caller may ask the context of a [Locks] for its error once per row, so that must not read
// thousands of leases each time. The set therefore remembers when its first lease ends, and reads
// all leases again only when that time has come or may have changed.

// An earliestEnd says when the first lease of a set ends, as of the last time that all leases were
// read. An extension may have moved the true end to a later time since then.
type earliestEnd struct {
	// at has the earliest end on the boot-time clock, and the earliest end on the wall clock.
	at clock.Reading

	// onBoot and onWall are the leases that end at these two times. They need not be the same lease.
	onBoot, onWall *lease.Lease

	// shortenings is how often an end had moved to an earlier time before the leases were read. If
	// the set's context has counted more since then, at may be too late.
	shortenings int64
}

// findEarliestEnd reads all leases, and stores and returns their earliest end.
func (ls *Locks) findEarliestEnd() *earliestEnd {
	first, shortenings := &ls.locks[0].grant.lease, ls.ctx.Shortenings()
	e := &earliestEnd{at: first.EndsAt(), onBoot: first, onWall: first, shortenings: shortenings}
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

// knownEnd returns a time before which no lease of the set ends. Usually that is the stored result
// of findEarliestEnd. knownEnd reads the leases again only if one of them has been shortened since.
func (ls *Locks) knownEnd() *earliestEnd {
	if e := ls.earliest.Load(); e.shortenings == ls.ctx.Shortenings() {
		return e
	}
	return ls.findEarliestEnd()
}

// extended reports whether the lease that ends first has been extended since e was computed, so
// that e may be out of date.
func (e *earliestEnd) extended() bool {
	return e.onBoot.EndsAt().Boot != e.at.Boot || !e.onWall.EndsAt().Wall.Equal(e.at.Wall)
}

// endIfExpired ends the set's context if a lease has run out, even if the timer of that lease is
// late. The context calls it before it reports its state.
//
// No lease runs out before the known end, and a lock that ends in another way cancels the context by
// itself. So endIfExpired reads all leases only about once per TTL.
func (ls *Locks) endIfExpired() error {
	if ls.ctx.Ended() {
		return nil
	}
	if tooEarly := ls.core().clock.Now().Since(ls.knownEnd().at) < 0; tooEarly {
		return nil
	}
	ls.findEarliestEnd()
	return firstError(ls.locks) // a lock that finds its lease expired cancels its contexts
}
