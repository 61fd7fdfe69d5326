package verify

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// The checkers in this file bound a lock's idle time: how long it stays free while clients wait for
// it. At every tick, checkWaiters samples the lock's keys, and calls checkIdleTime if they block no
// waiter. l.watch keeps the state between two ticks.
//
// Each waiting client has a ticket in the masters' wait lists, and a release reserves the lock for
// the next ticket. A waiter that has vanished leaves its ticket behind, so the bound is then
// longer. The bounds come from docs/design/guarantees.md.
//
// r.check(guarantee, condition, ...) reports a violation of the guarantee if the condition is false.

// An idleLimit is how long a free lock may take to reach a waiter, and the guarantee that says so.
type idleLimit struct {
	delay     time.Duration
	guarantee *Checker
}

// checkIdleTime checks how long a lock has been free, against the most lenient limit of its waiters.
func (r *recorder) checkIdleTime(l *lock, waiters []*call) {
	waitingSince := plan.Never
	longest := idleLimit{guarantee: freeLockIsGranted}
	for _, c := range waiters {
		waitingSince = min(waitingSince, c.since)
		if limit := r.idleLimitOf(l, c); limit.delay > longest.delay {
			longest = limit
		}
	}

	const samplingError = 2 * tick // one tick at each end of the idle time
	idle := r.Now() - max(waitingSince, l.watch.idleSince)
	r.check(longest.guarantee, idle <= longest.delay+samplingError, l.name,
		"the lock has been free for %v, and %v still waits; allowed: %v", idle, waiters, longest.delay)
}

// checkTakeover checks the idle time when a waiter takes over from a dead holder. Such a lock is
// often free only between two ticks, so checkWaiters would miss it.
func (r *recorder) checkTakeover(l *lock, c *call) {
	if r.deadHolder(l) != nil && slices.Contains(l.waiters(), c) {
		r.checkIdleTime(l, []*call{c})
	}
}

// idleLimitOf returns the limit for one waiter, which depends on whether the holder or other waiters
// have died.
func (r *recorder) idleLimitOf(l *lock, c *call) idleLimit {
	const skipTime = time.Second      // the guarantees add one second for skipping vanished waiters
	backoff := c.process.MaxBackoff() // a waiter that receives no message retries after this time
	overhead := r.acquireOverhead(c)
	deadHolder := r.deadHolder(l)
	replacesLeader := deadHolder != nil && deadHolder.Call == plan.CallLead && c.Call == plan.CallLead

	switch {
	case replacesLeader && l.watch.waiterVanished:
		return idleLimit{skipTime + overhead, leaderIsReplaced}
	case replacesLeader:
		return idleLimit{backoff + overhead, leaderIsReplaced}
	case l.watch.waiterVanished:
		ttl := max(c.ttl, time.Second) // see "Short leases" in guarantees.md
		return idleLimit{ttl + skipTime + overhead, vanishedWaitersAreSkipped}
	case deadHolder != nil:
		return idleLimit{backoff + overhead, deadHolderFreesLock}
	default:
		return idleLimit{backoff + overhead, freeLockIsGranted}
	}
}

// acquireOverhead returns the time that a waiter may spend on its own requests and pauses.
func (r *recorder) acquireOverhead(c *call) time.Duration {
	// The documented bounds leave out network latency. This factor is the test's tolerance for it, in
	// multiples of the time for which one call's requests may stay in flight.
	const latencyTolerance = 3
	overhead := latencyTolerance*r.settleTime() + r.otherLibraryPause(c)

	wasLeader := c.Call == plan.CallLead && len(c.grants) > 0
	if wasLeader && !r.allHealthySince(c.since) {
		// Lead first releases the lock that it has lost. No quorum confirms that release, so Lead waits
		// for all masters, including the faulty ones.
		overhead += timeoutsPerRound * c.timeout
	}
	return overhead
}

// deadHolder returns the call that last blocked a lock's waiters if its process has died, or else nil.
func (r *recorder) deadHolder(l *lock) *call {
	holder, known := r.owners.Load(ownerOf(l.watch.blocker))
	if !known || !holder.(*call).process.died {
		return nil
	}
	return holder.(*call)
}

// A keyLocation identifies the key of one slot on one master.
type keyLocation struct{ slot, master int }

// sampleKeys returns all holders' values in a lock's keys, and the locations of the stable ones. A
// value is stable if the previous sample had it too, which excludes the values of failed attempts.
func (r *recorder) sampleKeys(name string, previous []string) (values []string, stable map[keyLocation]string) {
	stable = map[keyLocation]string{}
	for slot := range plan.MaxSlots {
		for master, server := range r.Masters {
			text, _ := server.Get(transport.SlotKey(name, slot))
			for _, value := range holdersIn(text) {
				values = append(values, value)
				if slices.Contains(previous, value) {
					stable[keyLocation{slot, master}] = value
				}
			}
		}
	}
	return values, stable
}

// firstBlocker returns a value that keeps one of the waiters out, or "" if there is none. One blocked
// waiter is enough, because the others may be queued behind it. Whether the key should still exist
// is left to other checkers.
func (r *recorder) firstBlocker(l *lock, waiters []*call, stable map[keyLocation]string) string {
	for _, c := range waiters {
		if blocker := r.blockerOf(c, stable); blocker != "" && !r.mayJoinReaders(l, c) {
			return blocker
		}
	}
	return ""
}

// blockerOf returns "" if one of a waiter's slots is free on a quorum of healthy masters. Otherwise it
// returns one of the values that occupy the slots.
func (r *recorder) blockerOf(c *call, stable map[keyLocation]string) (blocker string) {
	for slot := range c.SlotCount() {
		free := 0
		for master := range r.Masters {
			if c.process.Links[master] == nil || !r.healthy(master, r.Now()) {
				continue
			}
			if value, taken := stable[keyLocation{slot, master}]; taken {
				blocker = value
			} else {
				free++
			}
		}
		if free >= c.process.QuorumSize() {
			return ""
		}
	}
	return blocker
}

// mayJoinReaders reports whether a waiter is a reader that the current readers must admit.
func (r *recorder) mayJoinReaders(l *lock, c *call) bool {
	isRevoked := func(value string) bool {
		_, revoked := r.revoked[ownerOf(value)]
		return revoked
	}
	if !c.Shared || slices.ContainsFunc(l.watch.values, isRevoked) {
		return false // a revocation lets no client in before the holder has ended
	}

	votes := map[redlock.Token]int{}
	for master := range c.process.Links {
		if token, admitsMore := r.readersOn(master, l.name); admitsMore && r.healthy(master, r.Now()) {
			votes[token]++
		}
	}

	// A new reader needs a quorum of masters that have the current readers' token.
	isQuorum := func(n int) bool { return n >= c.process.QuorumSize() }
	return slices.ContainsFunc(slices.Collect(maps.Values(votes)), isQuorum)
}

// readersOn returns the token of the readers on a master, and whether that master admits more of them.
func (r *recorder) readersOn(master int, name string) (token redlock.Token, admitsMore bool) {
	text, _ := r.Masters[master].Get(name)
	counter, _ := r.Masters[master].Get(transport.CounterKey(name))
	list, shared := transport.ParseReaders(text)
	marked := slices.ContainsFunc(list.Entries, func(entry transport.Reader) bool { return entry.Marked })
	hasLatestToken := counter == fmt.Sprint(int64(list.Token))
	// A marked entry keeps the list open to new readers even after the counter has increased.
	return list.Token, shared && (marked || hasLatestToken)
}

// endIdleTime records that a lock has been granted. Vanished waiters count from now on only if one of
// their tickets is left.
func (r *recorder) endIdleTime(l *lock) {
	l.watch.idleSince = r.Now()
	l.watch.waiterVanished = l.watch.waiterVanished && r.hasOrphanedTicket(l)
}

// hasOrphanedTicket reports whether a master still has a ticket of a client that no longer asks for
// the lock.
func (r *recorder) hasOrphanedTicket(l *lock) bool {
	for master := range r.Masters {
		for _, ticket := range r.ticketsOn(master, l) {
			_, channel, _ := strings.Cut(ticket, "-") // a ticket ends with its client's Pub/Sub channel
			client, known := r.subscribers.Load(channel)
			isAsking := func(c *call) bool { return c.process.Number == client && !c.process.died }
			if !known || !slices.ContainsFunc(l.asking, isAsking) {
				return true
			}
		}
	}
	return false
}

// ticketsOn returns the tickets in a lock's wait list and reservations on one master.
func (r *recorder) ticketsOn(master int, l *lock) []string {
	server := r.Masters[master]
	list, _ := server.Get(transport.WaitersKey(l.name))
	for slot := range plan.MaxSlots {
		if text, _ := server.Get(transport.SlotKey(l.name, slot)); transport.IsReservation(text) {
			list += " " + strings.TrimPrefix(text, transport.ReservedPrefix)
		}
	}
	return strings.Fields(list)
}
