package simtest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// The checkers in this file bound how long a lock stays free while clients wait for it.
//
// Each waiting client has a ticket in the masters' wait lists, and a release reserves the lock for
// the next ticket. A waiter that has vanished leaves its ticket behind, so the bound is then
// longer.

// noteDeath marks the locks for which a dying process may still have a ticket.
func (r *run) noteDeath(p *process) {
	for _, l := range r.locks {
		asks := slices.ContainsFunc(l.asking, func(c *call) bool { return c.process == p })
		justLeft := r.now()-l.watch.lastChange < time.Second
		l.watch.waiterVanished = l.watch.waiterVanished || asks || justLeft
	}
}

// hasOrphanedTicket reports whether a master still has a ticket of a client that no longer asks for
// the lock.
func (r *run) hasOrphanedTicket(l *lock) bool {
	for master := range r.masters {
		for _, ticket := range r.ticketsOn(master, l) {
			_, channel, _ := strings.Cut(ticket, "-")
			client, known := r.subscribers.Load(channel)
			asks := func(c *call) bool { return c.process.number == client && !c.process.died }
			if !known || !slices.ContainsFunc(l.asking, asks) {
				return true
			}
		}
	}
	return false
}

// ticketsOn returns the tickets in a lock's wait list and reservations on one master.
func (r *run) ticketsOn(master int, l *lock) []string {
	server := r.masters[master]
	list, _ := server.Get(transport.WaitersKey(l.name))
	for slot := range maxSlots {
		if text, _ := server.Get(transport.SlotKey(l.name, slot)); transport.IsReservation(text) {
			list += " " + strings.TrimPrefix(text, transport.ReservedPrefix)
		}
	}
	return strings.Fields(list)
}

// blocked reports whether keys keep a waiter out. Only values that were already there at the
// previous tick count, which excludes those of failed attempts. Other checkers find keys that
// should be gone.
func (r *run) blocked(l *lock, waiters []*call) bool {
	var values []string
	staying := map[place]string{}
	for slot := range maxSlots {
		for master, server := range r.masters {
			text, _ := server.Get(transport.SlotKey(l.name, slot))
			for _, value := range holdersIn(text) {
				values = append(values, value)
				if slices.Contains(l.watch.values, value) {
					staying[place{slot, master}] = value
				}
			}
		}
	}
	l.watch.values = values

	for _, c := range waiters {
		if blocker := r.blockerOf(c, staying); blocker != "" && !r.mayJoinReaders(l, c) {
			l.watch.blocker = blocker
			return true // the other waiters may be behind this one in line
		}
	}
	return false
}

// A place is the key of one slot on one master.
type place struct{ slot, master int }

// blockerOf returns one of the values that leave a waiter no quorum in any of its slots, or "".
func (r *run) blockerOf(c *call, staying map[place]string) (blocker string) {
	for slot := range c.slots() {
		free := 0
		for master := range r.masters {
			if c.process.links[master] == nil || !r.healthy(master, r.now()) {
				continue
			}
			if value, taken := staying[place{slot, master}]; taken {
				blocker = value
			} else {
				free++
			}
		}
		if free >= c.process.quorum() {
			return ""
		}
	}
	return blocker
}

// mayJoinReaders reports whether a waiter is a reader that the current readers must admit.
func (r *run) mayJoinReaders(l *lock, c *call) bool {
	isRevoked := func(value string) bool {
		_, revoked := r.revoked[ownerOf(value)]
		return revoked
	}
	if !c.Shared || slices.ContainsFunc(l.watch.values, isRevoked) {
		return false // a revocation lets no client in before the holder has ended
	}

	votes := map[redlock.Token]int{}
	for master := range c.process.links {
		if token, open := r.readersOn(master, l.name); open && r.healthy(master, r.now()) {
			votes[token]++
		}
	}

	// A new reader needs a quorum of masters that have the current readers' token.
	isQuorum := func(n int) bool { return n >= c.process.quorum() }
	return slices.ContainsFunc(slices.Collect(maps.Values(votes)), isQuorum)
}

// readersOn returns the token of the readers on a master, and whether that master admits more of them.
func (r *run) readersOn(master int, name string) (token redlock.Token, open bool) {
	text, _ := r.masters[master].Get(name)
	counter, _ := r.masters[master].Get(transport.CounterKey(name))
	list, shared := transport.ParseReaders(text)
	marked := slices.ContainsFunc(list.Entries, func(entry transport.Reader) bool { return entry.Marked })
	return list.Token, shared && (marked || counter == fmt.Sprint(int64(list.Token)))
}

// checkIdleTime checks how long a lock has been free, against the most lenient bound of its waiters.
func (r *run) checkIdleTime(l *lock, waiters []*call) {
	since := never
	var allowed time.Duration
	guarantee := freeLockIsGranted
	for _, c := range waiters {
		since = min(since, c.since)
		delay, applies := r.allowedDelay(l, c)
		if delay > allowed {
			allowed, guarantee = delay, applies
		}
	}

	const samplingError = 2 * tick // one tick at each end of the idle time
	idle := r.now() - max(since, l.watch.idleSince)
	r.check(guarantee, idle <= allowed+samplingError, l.name,
		"the lock has been free for %v, and %v still waits; allowed: %v", idle, waiters, allowed)
}

// allowedDelay returns how long a free lock may take to reach a waiter, and the guarantee that applies.
func (r *run) allowedDelay(l *lock, c *call) (time.Duration, *checker) {
	overhead := 3*r.settleTime() + r.otherLibraryPause(c)
	hasLed := c.Call == callLead && len(c.grants) > 0
	if hasLed && !r.allHealthySince(c.since) {
		// Lead first releases the lock that it has lost. No quorum grants that, so it waits for all
		// masters.
		overhead += 2 * c.timeout
	}

	gone := r.deadHolder(l)
	followsLeader := gone != nil && gone.Call == callLead && c.Call == callLead

	switch {
	case followsLeader && l.watch.waiterVanished:
		// Standbys have stopped too, and the masters need up to a second to skip them.
		return time.Second + overhead, leaderIsReplaced
	case followsLeader:
		return c.process.maxBackoff() + overhead, leaderIsReplaced
	case l.watch.waiterVanished:
		ttl := max(c.ttl, time.Second) // finding the live waiters takes time, however short the TTL is
		return ttl + time.Second + overhead, vanishedWaitersAreSkipped
	}

	backoff := c.process.maxBackoff() // no message may have woken the waiter
	if gone != nil {
		return backoff + overhead, deadHolderFreesLock
	}
	return backoff + overhead, freeLockIsGranted
}

// deadHolder returns the call that last blocked a lock's waiters if its process has died, or else nil.
func (r *run) deadHolder(l *lock) *call {
	holder, known := r.owners.Load(ownerOf(l.watch.blocker))
	if !known || !holder.(*call).process.died {
		return nil
	}
	return holder.(*call)
}

// checkLeaseLength checks that a new or extended lease is not too long. This needs no crash: if the
// holder died now, its lock would stay taken for the whole lease.
func (r *run) checkLeaseLength(g *grant, left time.Duration) {
	c := g.call
	seemsLate := r.hasClockJump(c)
	allowed := max(c.ttl, g.at+c.MinHold-r.now())
	if c.extendLimit() == 0 && (g.extendsLate || seemsLate) {
		allowed = max(c.ttl, c.MinHold) // the hold becomes the TTL of a holder that extends late
	}
	r.check(deadHolderFreesLock, left <= allowed+slack(allowed), g.Name(),
		"%v is valid for %v; allowed: %v", g, left, allowed)
}

// checkTakeover checks the idle time when a waiter takes over from a dead holder. Such a lock is
// often free only between two ticks, so checkWaiters would miss it.
func (r *run) checkTakeover(l *lock, c *call) {
	if r.deadHolder(l) != nil && slices.Contains(l.waiters(), c) {
		r.checkIdleTime(l, []*call{c})
	}
}
