package simtest

import (
	"context"
	"errors"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// checkContext judges a call that has just returned. Its context had this deadline, or none.
func (r *run) checkContext(c *call, op string, began, deadline time.Duration) {
	if took := r.now() - began; deadline > 0 && took >= deadline {
		r.check(waitsEndWithContext, took == deadline, c.names[0], "%s of %v returns %v after its deadline", op, c, took-deadline)
	}
	if p := c.process; began <= p.ended && p.ended <= r.now() {
		late := r.now() - p.ended
		r.check(goroutinesEnd, late <= fewTimeouts*p.longestTimeout, c.names[0], "%s of %v returns %v after Close", op, c, late)
	}
	for _, at := range c.process.cancelations {
		if hasOwnContext := op == "Release" && c.End == releasesSoon; at > began && !hasOwnContext {
			r.check(waitsEndWithContext, r.now() == at, c.names[0], "%s of %v returns %v after its cancelation", op, c, r.now()-at)
		}
	}
}

// rounding is by how much a judge may misplace the end of a lease, because it converts the time of
// a clock that drifts.
const rounding = time.Millisecond

// checkTimeouts judges a call that has just returned: it must have given up two timeouts after it
// began to ask the masters, or after their last answer.
func (r *run) checkTimeouts(p *process, op string, began, timeout time.Duration) {
	for _, l := range p.links {
		began = max(began, l.Traffic().LastReply.Sub(r.start))
	}
	if took := r.now() - began; took > 0 {
		r.check(callsTimeOut, took <= 2*timeout+slack(took), "", "%s of %v waits %v for silent masters; the timeout is %v", op, p, took, timeout)
	}
}

// checkAcquisition judges how long a call for locks, which has just returned, has waited for answers.
func (r *run) checkAcquisition(c *call) {
	if c.waits() && c.MaxWait == 0 {
		return // it goes on asking for as long as its context lasts
	}
	interrupted := c.process.running.Err() != nil || c.canceled() || c.Deadline > 0 && r.now()-c.start >= c.Deadline
	if interrupted && r.quorumReplied(c.process, c.lastAsked) {
		return // it may have been in a pause for a rival, and checkContext judges its return
	}
	lastAsked := c.since
	if c.waits() {
		// The call makes its last attempt when its maximum wait has passed.
		lastAsked += c.MaxWait + slack(c.MaxWait)
	}
	// Before its last attempt, the call may have paused to make way for a rival.
	lastAsked = max(lastAsked, c.lastAsked)
	timeout := c.timeout
	if c.Call == "all" && c.timesGranted(c.names...) > 0 {
		// After a timeout, AcquireAll may wait as long again to give its locks back.
		timeout += c.timeout
	}
	if c.MinHold > c.ttl && c.timesGranted(c.names...) > 0 {
		// The extension that places the hold may take the whole first lease. checkTimeouts allows two
		// timeouts, so each gets half of the lease.
		timeout += c.firstLease() / 2
	}
	r.checkTimeouts(c.process, c.Call, lastAsked, timeout)
}

// quorumReplied reports whether a quorum of the masters has replied to a client after a time.
func (r *run) quorumReplied(p *process, since time.Duration) bool {
	replied := 0
	for _, l := range p.links {
		if l.Traffic().LastReply.Sub(r.start) > since {
			replied++
		}
	}
	return replied >= p.quorum()
}

// noteRound records that a call asks the masters. A confirmation is a new question with timeouts of
// its own, but only after a quorum has replied. Otherwise the call would wait again for masters
// that it knows to be silent.
func (r *run) noteRound(c *call, op redlock.Op) {
	if op == transport.OpAcquire || op == transport.OpConfirm && r.quorumReplied(c.process, c.lastAsked) {
		c.lastAsked = r.now()
	}
}

// checkExtension judges an extension that has just returned.
func (r *run) checkExtension(grants []*grant, began time.Duration) {
	until := began
	for _, g := range grants {
		until = max(until, g.until)
	}
	r.check(extensionEndsWithLease, r.now() <= until+rounding, grants[0].Name(), "Extend of %v returns %v after its lease", grants[0], r.now()-until)
}

// checkLoss judges a lock whose context has just ended without a release.
func (r *run) checkLoss(g *grant) {
	explained := errors.Is(g.loss, redlock.ErrExpired) || errors.Is(g.loss, redlock.ErrLost)
	r.check(lossIsSignaled, explained && r.now() <= g.until+rounding, g.Name(), "the lease of %v has ended at %v; now: %v", g, g.until, g.loss)
	if wasRevoked(g) {
		r.check(revocationIsExact, r.wasShown(g), g.Name(), "Status has not shown %v", g)
	}
	r.checkSurvival(g)
}

// wasShown reports whether an operator has seen a grant in a status, and has chosen to revoke it.
func (r *run) wasShown(g *grant) bool {
	shown, named := r.revoked[g.call.owner]
	if named && g.call.OneEntry {
		// An entry is one holder, and stands also for the readers that join it after Status.
		shown = r.endOfEntry(g, shown)
	}
	return named && g.began <= shown
}

// endOfEntry returns until when readers with the owner of g could join the entry that they had at
// some time. An entry lasts while its readers overlap.
func (r *run) endOfEntry(g *grant, at time.Duration) time.Duration {
	end := at + 2*g.call.timeout // the entry may be that of an attempt
	for _, reader := range r.lock(g.Name()).grants {
		if reader == g || reader.call.owner != g.call.owner || reader.began > end {
			continue
		}
		if reader.loss == nil {
			end = max(end, reader.ended)
		} else { // it stays until its release, or until its key would expire
			end = max(end, min(reader.call.over, reader.until+reader.call.ttl))
		}
	}
	return end
}

// checkLossIsFinal runs when the work under a lock ends.
func (r *run) checkLossIsFinal(g *grant) {
	if g.loss != nil {
		stays := g.Err() != nil && g.Remaining() == 0 && context.Cause(g.Context()) != nil
		r.check(lossIsSignaled, stays, g.Name(), "%v is valid again after: %v", g, g.loss)
	} else if g.survives && r.now()-g.at > g.call.ttl {
		r.check(locksSurvive, true, "", "")
	}
}

// checkLostCallback judges a call of Trace.Lost. Lead and AcquireAll may get one name several times.
func (r *run) checkLostCallback(c *call, name string) {
	c.losses[name]++
	r.check(lossIsSignaled, c.losses[name] <= c.timesGranted(name), name, "%v loses %d of %d grants", c, c.losses[name], c.timesGranted(name))
}

// expectCleanUp plans a look at each master that answers again in time, after a call has failed or has released its locks.
func (r *run) expectCleanUp(c *call) {
	c.over = min(c.over, r.now())
	keepsHold := c.MinHold > 0 && len(c.grants) > 0 && c.End != cancelsHold
	if keepsHold {
		return // these keys must stay for the hold, and checkKeyTTL bounds their life
	}
	if c.Many > 1024 {
		return // a client remembers missed releases for only so many locks per master
	}
	for master := range c.process.Trips {
		due, answersInTime := r.cleanUpTime(c, master)
		// If the master is away for longer than the TTL, the key may expire instead.
		if answersInTime && due < r.plan.Length {
			planned := r.now()
			time.AfterFunc(due-planned, func() { r.checkCleanUp(c, master, planned) })
		}
	}
}

// cleanUpTime returns when the release of a call must have reached a master, by the faults that are
// known now. It also reports whether the first answer after these faults comes within the TTL.
func (r *run) cleanUpTime(c *call, master int) (due time.Duration, answersInTime bool) {
	const longestPause = time.Second // between two repetitions of a release, and between two dials of go-redis
	trip := c.process.Trips[master]
	first, last, wait := never, time.Duration(0), longestPause+3*c.timeout+6*trip
	for _, f := range r.plan.Faults {
		if f.hits(c.process.number, master) && f.healed(&r.plan) > c.start {
			first, last = min(first, max(f.At, c.start)), max(last, f.end())
			if f.Kind != "stall" && f.Kind != "late" {
				wait += longestPause + c.timeout
			}
		}
	}
	answer := c.timeout + 4*trip // the rest of a batch, a handshake and the request
	return max(r.now(), last) + wait, last-first+answer < c.ttl
}

func (r *run) checkCleanUp(c *call, master int, planned time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.process.running.Err() != nil {
		return // a closed client repeats no release
	}
	surprises := func(f fault) bool { return f.Aim != nil && f.At >= planned && f.hits(c.process.number, master) }
	if slices.ContainsFunc(r.plan.Faults, surprises) {
		r.expectCleanUp(c) // the time of an aimed fault was not known yet
		return
	}
	for _, name := range c.names {
		outlasts := func(other *call) bool { return other.owner == c.owner && other.over > c.over }
		if slices.ContainsFunc(r.lock(name).sharers, outlasts) {
			continue // several readers share the entry, and the last one deletes it
		}
		for slot := range c.slots() {
			life := r.keyTTL(master, transport.SlotKey(name, slot), c.owner)
			r.check(keysAreDeleted, life == 0, name, "master %d keeps the key of %v for another %v", master, c, life)
		}
	}
}

// checkKeyTTL judges a key that a master has just set or prolonged. The network's mutex is held.
func (r *run) checkKeyTTL(master int, key, value string, life time.Duration) {
	if _, shared := transport.ParseReaders(value); shared {
		go r.checkEntries(master, key) // after the script, which prolongs a list before it rewrites it
		return
	}
	owner, known := r.owners.Load(ownerOf(value))
	if !known { // a counter, a reservation, or the lock of another library
		return
	}
	c := owner.(*call)
	r.check(keysExpire, life <= r.longestKeyTTL(master, max(c.ttl, c.MinHold)), c.names[0], "master %d keeps %q of %v for %v", master, key, c, life)
	if c.MinHold > c.ttl {
		value := transport.Unsuffixed(value)
		if !slices.Contains(r.granting[value], master) {
			r.granting[value] = append(r.granting[value], master)
		}
		granted := len(r.granting[value]) >= c.process.quorum()
		lease := c.ttl
		if c.extendLimit() == 0 {
			lease = c.firstLease() // may exceed the TTL; see redlock.WithMinHold
		}
		r.check(holdFollowsGrant, granted || life <= r.longestKeyTTL(master, lease), c.names[0], "master %d keeps %q of %v for %v, without a quorum", master, key, c, life)
	}
}

// checkEntries judges the life of each entry in a list of readers, and that of their key.
func (r *run) checkEntries(master int, key string) {
	text, keyLife := r.masters[master].Get(key)
	list, _ := transport.ParseReaders(text)
	for i, entry := range list.Entries {
		life, owner := r.masters[master].LifeUntil(entry.End), ownerOf(entry.Value)
		if i == 0 { // the key expires with this entry
			life = max(life, keyLife)
		}
		if ttl, known := r.readerTTLs.Load(owner); known {
			r.check(keysExpire, life <= r.longestKeyTTL(master, ttl.(time.Duration)), key, "master %d keeps the entry of %s for %v", master, owner, life)
		}
	}
}

// longestKeyTTL returns how long a key may last for which a client has asked with a TTL.
func (r *run) longestKeyTTL(master int, ttl time.Duration) time.Duration {
	for _, f := range r.allFaults {
		if f.Kind == "clock-back" && slices.Contains(f.Masters, master) {
			ttl += f.Amount // a key expires by the clock of its master
		}
	}
	return ttl + slack(ttl)
}

const (
	fewTimeouts  = 10          // what "a few master timeouts" means
	checkTimeout = time.Second // the master timeout of a check, unless the client has chosen one
)

// An gracePeriods says for how long after Close each kind of goroutine of a client may run.
type gracePeriods struct{ ordinary, check, slowExtension time.Duration }

func (r *run) gracePeriodsOf(p *process) gracePeriods {
	a := gracePeriods{ordinary: fewTimeouts * p.longestTimeout}
	// A check has a master timeout of its own, which may be longer than that of any lock.
	a.check = a.ordinary + fewTimeouts*checkTimeout
	if len(p.failedExtensions) > 0 {
		// A slow extension waits in go-redis for up to a minute, and Close cannot interrupt it.
		last := slices.Max(p.failedExtensions)
		a.slowExtension = a.ordinary + last + time.Minute - min(p.ended, r.now())
	}
	return a
}

// checkAfterClose follows Close: the goroutines of the clients end, and they send nothing more.
func (r *run) checkAfterClose() {
	closed := r.now()
	r.mu.Lock()
	var ordinary, longestTTL time.Duration
	for _, p := range r.processes {
		ordinary, longestTTL = max(ordinary, r.gracePeriodsOf(p).ordinary), max(longestTTL, p.TTL)
	}
	r.mu.Unlock()
	time.Sleep(ordinary)

	var longest gracePeriods
	slowRequests := 0
	r.mu.Lock()
	for _, p := range r.processes {
		a := r.gracePeriodsOf(p)
		longest.check, longest.slowExtension = max(longest.check, a.check), max(longest.slowExtension, a.slowExtension)
		// Each slow extension may leave one goroutine per master in go-redis.
		slowRequests += len(p.failedExtensions) * len(p.links)
	}
	r.mu.Unlock()
	if r.checkGoroutines(true, slowRequests) {
		time.Sleep(closed + longest.check - r.now())
		if r.checkGoroutines(false, slowRequests) {
			time.Sleep(closed + longest.slowExtension - r.now())
			r.checkGoroutines(false, 0)
		}
	}
	time.Sleep(3 * longestTTL)
	r.checkLastWrites()
}

// checkLastWrites finds timers of a closed client, which no list of goroutines shows.
func (r *run) checkLastWrites() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.processes {
		if slices.ContainsFunc(r.plan.Callers, func(c callerPlan) bool { return c.Client == p.number && c.Call == "other-library" }) {
			continue // a link cannot tell the writes of that library from those of the client
		}
		a := r.gracePeriodsOf(p)
		allowed := max(a.ordinary, a.slowExtension)
		if p.checks {
			allowed = max(allowed, a.check)
		}
		for master, l := range p.links {
			late := l.Traffic().LastWrite.Sub(r.start.Add(max(p.ended, p.lastCall)))
			r.check(goroutinesEnd, late <= allowed, "", "%v writes to master %d %v after Close", p, master, late)
		}
	}
}

// checkGoroutines finds the goroutines of closed clients, and reports whether there are any. Those of
// checks may be allowed, and so many that wait in go-redis for the answer to a request.
func (r *run) checkGoroutines(checks bool, requests int) (found bool) {
	for stack := range strings.SplitSeq(allStacks(), "\n\n") {
		frames, _, _ := strings.Cut(stack, "\ncreated by ")
		ours := ourFunction.FindAllString(frames, -1)
		allowed := ours == nil
		belongsToCheck := strings.Contains(frames, "/redlock/diagnosis.") || strings.Contains(frames, "transport.(*worker).look")
		switch {
		case belongsToCheck:
			allowed = checks
		case strings.Contains(frames, "/go-redis/") && strings.Contains(frames, "transport.(*worker).exchange"):
			allowed = requests > 0
			requests--
		}
		found = found || ours != nil
		r.check(goroutinesEnd, allowed, "", "after Close, a goroutine is still in %v", ours)
	}
	return found
}

var ourFunction = regexp.MustCompile(`/redlock(/transport|/diagnosis)?\.(\(\*\w+\)\.)?\w+`)

func allStacks() string {
	for size := 1 << 16; ; size *= 4 {
		stacks := make([]byte, size)
		if n := runtime.Stack(stacks, true); n < size {
			return string(stacks[:n])
		}
	}
}
