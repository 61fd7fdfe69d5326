package redlock

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/checked"
	"github.com/quorumlock/quorumlock/redlock/internal/timer"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A release hands the lock over: each master reserves it for the first ticket in its list, and calls
// that waiter. Usually the waiter has the lock one round trip later. All times of the handover serve
// the other case, in which the waiter has vanished. For a waiter close to the masters, they are:
//
//	  0 ms  The release reserves the lock.
//	100 ms  The waiter is overdue (minReservation). From now on, the next poll or check ends the
//	        reservation. The key stays for transport.OverdueTime, so that the master can tell.
//	350 ms  The client that has released the lock checks the handover (checkDelay), because a master
//	        has no timers. The master calls all waiters, and keeps the lock free for 150 ms while
//	        those that are still there come back. That is the roll call of scripts/waiting.lua.
//	500 ms  The first waiter that came back gets the lock.
//	700 ms  The last check (watchTime), for a distant waiter that was not overdue at the first.
const (
	// A waiter has minReservation and reservationTrips of its own round trips to take the lock. It asks
	// for this time in its ticket. The trips are for the call, and for an attempt of up to three rounds.
	minReservation   = 100 * time.Millisecond
	reservationTrips = 4

	// shortReservation is the lowest limit that a waiter puts on the reservation for another client
	// (see reservationLimit). A client that is still running answers within its master timeout,
	// which by default is at most this long. With this limit, the lock reaches the next waiter in
	// less than a second if the first one has vanished.
	shortReservation = maxMasterTimeout

	// checkDelay is the time from a handover to its first check, and between two checks. It is a little
	// less than the time for which a reservation is overdue, so that one check falls into that time.
	checkDelay = transport.OverdueTime * 7 / 8

	// watchTime is the time from a handover to its last check.
	watchTime = 2 * checkDelay
)

// reservation returns how long this client may need to take a lock that was handed over to it.
func (c *core) reservation() time.Duration { return minReservation + reservationTrips*c.roundTrip() }

// reservationLife returns the TTL of the key with which a master reserves a lock for this client.
// The key outlives the reservation, so that the master can notice if the client has not come.
func (c *core) reservationLife() time.Duration { return c.reservation() + transport.OverdueTime }

// reservationLimit returns how long the waiter lets the masters reserve the lock for another
// client, which may have vanished. Usually the limit is the waiter's TTL, because the guarantee of
// progress allows a delay of one TTL.
//
// If the waiter has just found the lock free and has asked for the handover itself, the limit is
// only shortReservation. The lock may then have been free for a whole TTL already, while the waiter
// slept.
func (w *waiter) reservationLimit() time.Duration {
	justHandedOver := w.handedOverAt > 0 && w.waited()-w.handedOverAt < shortReservation+transport.OverdueTime
	if justHandedOver {
		return shortReservation
	}
	return max(w.settings.ttl, shortReservation)
}

// handOver asks the masters to hand the lock over to the first waiter if the lock is free. It does not
// wait for their replies.
func (c *core) handOver(name string, s *settings) { c.leave(name, "", true, s) }

// handovers has the locks that this client has just handed over to a waiter. The client checks a
// little later that each handover has worked. No other client would notice a failure if the first
// waiters in line have vanished, because the later ones are asleep.
type handovers struct {
	// mu guards byName, and each handover in it.
	mu     checked.Mutex
	byName map[string]*handover
}

// A handover has the checks that are planned for one lock.
type handover struct {
	// lastCheck is when the last check is due, on the boot-time clock.
	lastCheck time.Duration

	// timer starts the next check.
	timer timer.Timer
}

// watchHandover starts a timer that checks whether the next waiter has taken a lock that this
// client has handed over. If the lock already has such a timer, watchHandover only prolongs its
// checks.
func (c *core) watchHandover(name string, s *settings) {
	all := &c.handovers
	all.mu.Lock()
	defer all.mu.Unlock()
	if c.closed() {
		return
	}
	if all.byName == nil {
		all.byName = map[string]*handover{}
	}
	lastCheck := c.clock.Now().Boot + watchTime
	if h := all.byName[name]; h != nil {
		h.lastCheck = lastCheck
		return
	}
	all.byName[name] = &handover{lastCheck, c.clock.AfterFunc(checkDelay, func() { c.checkHandover(name, s) })}
}

// checkHandover makes the masters end the lock's reservation if its waiter has not come in time. A
// master has no timers, so checkHandover sends it a request that has no other effect. It also plans
// the next check.
func (c *core) checkHandover(name string, s *settings) {
	all := &c.handovers
	all.mu.Lock()
	h := all.byName[name]
	if h == nil || c.closed() {
		all.mu.Unlock()
		return
	}
	if left := h.lastCheck - c.clock.Now().Boot; left > 0 {
		h.timer = c.clock.AfterFunc(min(left, checkDelay), func() { c.checkHandover(name, s) })
	} else {
		all.remove(name)
	}
	all.mu.Unlock()
	c.leave(name, "", false, s)
}

// remove ends the checks of a lock. The caller holds mu.
func (all *handovers) remove(name string) {
	delete(all.byName, name)
	if len(all.byName) == 0 {
		all.byName = nil // a map does not shrink
	}
}

// close stops the timers after the client has been closed.
func (all *handovers) close() {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, h := range all.byName {
		h.timer.Stop()
	}
}
