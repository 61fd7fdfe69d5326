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

// The judges of this file watch how long a lock stays free while clients wait for it.

// noteDeath marks the locks whose next holder a dying process may be.
func (r *run) noteDeath(p *process) {
	for _, l := range r.locks {
		asks := slices.ContainsFunc(l.asking, func(c *call) bool { return c.process == p })
		justLeft := r.now()-l.watch.lastChange < time.Second
		l.watch.vanished = l.watch.vanished || asks || justLeft
	}
}

// hasOrphanedTicket reports whether a master still has a ticket of a client that no longer asks for the lock.
func (r *run) hasOrphanedTicket(l *lock) bool {
	for _, server := range r.masters {
		list, _ := server.Get(transport.WaitersKey(l.name))
		for slot := range mostSlots {
			if text, _ := server.Get(transport.SlotKey(l.name, slot)); transport.IsReservation(text) {
				list += " " + strings.TrimPrefix(text, transport.ReservedPrefix)
			}
		}
		for ticket := range strings.FieldsSeq(list) {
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

// blocked reports whether keys keep a waiter out. The key of an attempt does not count, because it is
// gone at the next tick. Keys that should not be there have judges of their own.
func (r *run) blocked(l *lock, waiters []*call) bool {
	var values []string
	staying := map[place]string{}
	for slot := range mostSlots {
		for master, server := range r.masters {
			text, _ := server.Get(transport.SlotKey(l.name, slot))
			for _, value := range holdersIn(text) {
				if values = append(values, value); slices.Contains(l.watch.values, value) {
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

// mayJoinReaders reports whether a waiter is a reader that the present readers must admit.
func (r *run) mayJoinReaders(l *lock, c *call) bool {
	isRevoked := func(value string) bool { _, revoked := r.revoked[ownerOf(value)]; return revoked }
	if !c.Shared || slices.ContainsFunc(l.watch.values, isRevoked) {
		return false // a revocation lets no client in before the holder has ended
	}
	masters := map[redlock.Token]int{}
	for master := range c.process.links {
		if token, open := r.openList(master, l.name); open && r.healthy(master, r.now()) {
			masters[token]++
		}
	}
	// A new reader needs a quorum of masters that have the token of the present readers.
	isQuorum := func(n int) bool { return n >= c.process.quorum() }
	return slices.ContainsFunc(slices.Collect(maps.Values(masters)), isQuorum)
}

// openList returns the token of the readers on a master, and whether that master admits more of them.
func (r *run) openList(master int, name string) (token redlock.Token, open bool) {
	text, _ := r.masters[master].Get(name)
	counter, _ := r.masters[master].Get(transport.CounterKey(name))
	list, shared := transport.ParseReaders(text)
	marked := slices.ContainsFunc(list.Entries, func(entry transport.Reader) bool { return entry.Marked })
	return list.Token, shared && (marked || counter == fmt.Sprint(int64(list.Token)))
}

// checkIdleTime judges how long a lock has been free while clients wait for it.
func (r *run) checkIdleTime(l *lock, waiters []*call) {
	since, allowed, j := never, time.Duration(0), freeLockIsGranted
	for _, c := range waiters {
		delay, sentence := r.allowedDelay(l, c)
		if since = min(since, c.since); delay > allowed {
			allowed, j = delay, sentence
		}
	}
	idle := r.now() - max(since, l.watch.idleSince)
	r.check(j, idle <= allowed+2*tick, l.name, "the lock has been free for %v, and %v still waits; allowed: %v", idle, waiters, allowed)
}

// allowedDelay returns how long a free lock may take to reach a waiter, and the sentence that says so.
func (r *run) allowedDelay(l *lock, c *call) (time.Duration, *judge) {
	trips := 3*r.settleTime() + r.gaps(c)
	if hasLed := c.Call == "lead" && len(c.grants) > 0; hasLed && !r.undisturbed(c.since) {
		// Lead first releases the lock that it has lost. No quorum grants that, so it waits for all masters.
		trips += 2 * c.timeout
	}
	var gone *call
	if holder, known := r.owners.Load(ownerOf(l.watch.blocker)); known && holder.(*call).process.died {
		gone = holder.(*call)
	}
	followsLeader := gone != nil && gone.Call == "lead" && c.Call == "lead"
	switch {
	case followsLeader && l.watch.vanished:
		// Standbys have stopped too, and the masters need up to a second to skip them.
		return time.Second + trips, leaderIsReplaced
	case followsLeader:
		return c.process.retry() + trips, leaderIsReplaced
	case l.watch.vanished:
		ttl := max(c.ttl, time.Second) // a roll call takes its time, however short the TTL is
		return ttl + time.Second + trips, vanishedWaitersAreSkipped
	}
	backoff := c.process.retry() // no message may have woken the waiter
	if gone != nil {
		return backoff + trips, goneHolderFreesLock
	}
	return backoff + trips, freeLockIsGranted
}

// checkLeaseLength judges a lease that has begun or has grown. It needs no crash: if the holder were
// gone now, its lock would stay taken for all of that lease.
func (r *run) checkLeaseLength(g *grant, left time.Duration) {
	c := g.call
	seemsLate := r.stepsClock(c)
	allowed := max(c.ttl, g.at+c.MinHold-r.now())
	if c.extendLimit() == 0 && (g.extendsLate || seemsLate) {
		allowed = max(c.ttl, c.MinHold) // the hold becomes the TTL of a holder that extends late
	}
	r.check(goneHolderFreesLock, left <= allowed+slack(allowed), g.Name(), "%v is valid for %v; allowed: %v", g, left, allowed)
}

// checkSuccession judges the wait for a lock whose holder has died, when it ends with a grant. Such
// a lock is often free only between two ticks.
func (r *run) checkSuccession(l *lock, c *call) {
	holder, known := r.owners.Load(ownerOf(l.watch.blocker))
	if known && holder.(*call).process.died && slices.Contains(l.waiters(), c) {
		r.checkIdleTime(l, []*call{c})
	}
}
