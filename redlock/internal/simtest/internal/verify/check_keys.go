package verify

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// The checkers in this file verify that no key outlives its purpose. The client must delete the keys of
// a failed attempt or a released lock once their master answers again, and no key may last longer than
// the lease or the minimum hold that its call is entitled to.
//
// r.check(guarantee, condition, ...) reports a violation of the guarantee if the condition is false.

// expectCleanUp schedules checkCleanUp for each master, after a call has failed or released its locks.
func (r *recorder) expectCleanUp(c *call) {
	c.finished = min(c.finished, r.Now())
	keepsHold := c.MinHold > 0 && len(c.grants) > 0 && c.End != plan.CancelsHold
	if keepsHold {
		return // these keys must stay for the hold, and checkKeyTTL bounds their TTL
	}
	const maxMissedReleases = 1024 // a client remembers no more per master
	if c.Many > maxMissedReleases {
		return
	}

	for master := range c.process.Trips {
		due, answersInTime := r.cleanUpTime(c, master)
		// If the master is unavailable for longer than the TTL, the key may expire instead.
		if answersInTime && due < r.plan.Length {
			planned := r.Now()
			time.AfterFunc(due-planned, func() { r.checkCleanUp(c, master, planned) })
		}
	}
}

// cleanUpTime returns when a call's release must have reached a master, given the faults known so
// far. It also reports whether the first reply after those faults arrives within the TTL.
func (r *recorder) cleanUpTime(c *call, master int) (due time.Duration, answersInTime bool) {
	const longestPause = time.Second // between two repetitions of a release, and between two dials of go-redis
	trip := c.process.Trips[master]
	wait := longestPause + 3*c.timeout + requestTrips*trip

	first, last := plan.Never, time.Duration(0) // the span of the faults
	for _, f := range r.plan.Faults {
		if f.Hits(c.process.Number, master) && f.HealedAt(&r.plan) > c.start {
			first, last = min(first, max(f.At, c.start)), max(last, f.End())
			onlyDelaysRequests := f.Kind == plan.FaultStall || f.Kind == plan.FaultLateRequests
			if !onlyDelaysRequests { // allow for one more repetition
				wait += longestPause + c.timeout
			}
		}
	}

	answer := c.timeout + plan.HandshakeTrips*trip // the rest of a batch, a handshake and the request
	due = max(r.Now(), last) + wait
	answersInTime = last-first+answer < c.ttl
	return due, answersInTime
}

// checkCleanUp checks that a master no longer has any key of a call. It was scheduled at the time
// planned.
func (r *recorder) checkCleanUp(c *call, master int, planned time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if c.process.closed() {
		return // a closed client repeats no release
	}
	unforeseen := func(f plan.Fault) bool { return f.Aim != nil && f.At >= planned && f.Hits(c.process.Number, master) }
	if slices.ContainsFunc(r.plan.Faults, unforeseen) {
		r.expectCleanUp(c) // the time of an aimed fault was not known yet
		return
	}

	for _, name := range c.names {
		outlasts := func(other *call) bool { return other.owner == c.owner && other.finished > c.finished }
		if slices.ContainsFunc(r.lock(name).sharers, outlasts) {
			continue // several calls share the key or entry, and the last one deletes it
		}
		for slot := range c.SlotCount() {
			life := r.keyTTL(master, transport.SlotKey(name, slot), c.owner)
			r.check(keysAreDeleted, life == 0, name, "master %d keeps the key of %v for another %v", master, c, life)
		}
	}
}

// checkKeyTTL checks the TTL of a key that a master has just set or prolonged. The network's mutex
// is held.
func (r *recorder) checkKeyTTL(master int, key, value string, life time.Duration) {
	if _, shared := transport.ParseReaders(value); shared {
		go r.checkEntries(master, key) // after the script, which prolongs a list before it rewrites it
		return
	}

	owner, known := r.owners.Load(ownerOf(value))
	if !known { // a counter, a reservation, or the lock of another library
		return
	}
	c := owner.(*call)
	r.check(keysExpire, life <= r.longestKeyTTL(master, max(c.ttl, c.MinHold)), c.names[0],
		"master %d keeps %q of %v for %v", master, key, c, life)

	if c.MinHold > c.ttl {
		r.checkHoldFollowsGrant(c, master, key, transport.Unsuffixed(value), life)
	}
}

// checkHoldFollowsGrant checks that a long minimum hold is placed only after a quorum has granted the lock.
func (r *recorder) checkHoldFollowsGrant(c *call, master int, key, value string, life time.Duration) {
	if !slices.Contains(r.granting[value], master) {
		r.granting[value] = append(r.granting[value], master)
	}
	granted := len(r.granting[value]) >= c.process.QuorumSize()
	lease := c.ttl
	if c.ExtendLimit() == 0 {
		lease = c.firstLease() // may exceed the TTL; see redlock.WithMinHold
	}
	r.check(holdFollowsGrant, granted || life <= r.longestKeyTTL(master, lease), c.names[0],
		"master %d keeps %q of %v for %v, without a quorum", master, key, c, life)
}

// checkEntries checks the TTL of each entry in a reader list, and of the list's key.
func (r *recorder) checkEntries(master int, key string) {
	text, keyLife := r.Masters[master].Get(key)
	list, _ := transport.ParseReaders(text)
	for i, entry := range list.Entries {
		life, owner := r.Masters[master].LifeUntil(entry.End), ownerOf(entry.Value)
		if i == 0 { // the key expires with this entry
			life = max(life, keyLife)
		}
		if ttl, known := r.readerTTLs.Load(owner); known {
			r.check(keysExpire, life <= r.longestKeyTTL(master, ttl.(time.Duration)), key,
				"master %d keeps the entry of %s for %v", master, owner, life)
		}
	}
}

// longestKeyTTL returns how long a master may keep a key that was requested with the given TTL.
func (r *recorder) longestKeyTTL(master int, ttl time.Duration) time.Duration {
	for _, f := range r.allFaults {
		if f.Kind == plan.FaultClockBack && slices.Contains(f.Masters, master) {
			ttl += f.Amount // a key expires by the clock of its master
		}
	}
	return ttl + slack(ttl)
}
