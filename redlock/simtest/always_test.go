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

// judgeContext judges a call that has just returned. Its context had this deadline, or none.
func (r *run) judgeContext(c *call, op string, began, deadline time.Duration) {
	if took := r.now() - began; deadline > 0 && took >= deadline {
		r.check(waitsEndWithContext, took == deadline, c.names[0], "%s of %v returns %v after its deadline", op, c, took-deadline)
	}
}

// judgeSilence judges a call that has just returned, if no master has answered during it.
func (r *run) judgeSilence(p *process, op string, began, timeout time.Duration) {
	for _, l := range p.links {
		if l.Traffic().LastReply.Sub(r.start) >= began {
			return
		}
	}
	if took := r.now() - began; took > 0 {
		r.check(callsTimeOut, took <= 2*timeout+slack(took), "", "%s of %v waits %v for silent masters; the timeout is %v", op, p, took, timeout)
	}
}

// judgeExtension judges an extension that has just returned.
func (r *run) judgeExtension(grants []*grant, began time.Duration) {
	until := began
	for _, g := range grants {
		until = max(until, g.until)
	}
	if r.now()-began > grants[0].call.timeout {
		r.check(extensionEndsWithLease, r.now() <= until+time.Millisecond, grants[0].Name(), "Extend of %v returns %v after its lease", grants[0], r.now()-until)
	}
}

// judgeLoss judges a lock whose context has just ended without a release.
func (r *run) judgeLoss(g *grant) {
	explained := errors.Is(g.loss, redlock.ErrExpired) || errors.Is(g.loss, redlock.ErrLost)
	r.check(lossIsSignaled, explained && r.now() <= g.until+time.Millisecond, g.Name(), "the lease of %v has ended at %v; now: %v", g, g.until, g.loss)
	shown, named := r.revoked[g.call.owner]
	if wasRevoked(g) {
		wasShown := named && (g.began <= shown || g.call.OneEntry) // an entry stands for all its readers
		r.check(revocationIsExact, wasShown, g.Name(), "Status has not shown %v", g)
	}
	r.judgeSurvival(g)
}

// judgeSignal runs when the work under a lock ends.
func (r *run) judgeSignal(g *grant) {
	if g.loss != nil {
		stays := g.Err() != nil && g.Remaining() == 0 && context.Cause(g.Context()) != nil
		r.check(lossIsSignaled, stays, g.Name(), "%v is valid again after: %v", g, g.loss)
	} else if g.survives && r.now()-g.at > g.call.ttl {
		r.check(locksSurvive, true, "", "")
	}
}

func (r *run) judgeLostCallback(g *grant) {
	if g != nil && g.call.Call != "lead" && g.call.Call != "all" { // those have several grants of one name
		g.losses++
		r.check(lossIsSignaled, g.losses == 1, g.Name(), "%v is lost %d times", g, g.losses)
	}
}

// expectCleanUp plans a look at each master that answers again in time, after a call has failed or has released its locks.
func (r *run) expectCleanUp(c *call) {
	keepsHold := c.MinHold > 0 && len(c.grants) > 0 && (c.End != cancelsHold || c.Call == "lead")
	if keepsHold || c.OneEntry || c.process.crowded {
		return
	}
	const longestPause = time.Second // between two repetitions of a release, and between two dials of go-redis
	p := c.process
	for master, trip := range p.Trips {
		due := func() (due time.Duration, promised bool) {
			first, last, wait := never, time.Duration(0), longestPause+3*c.timeout+6*trip
			for _, f := range r.plan.Faults {
				if f.hits(p.number, master) && f.healed(&r.plan) > c.start {
					first, last = min(first, max(f.At, c.start)), max(last, f.end())
					if f.Kind != "stall" && f.Kind != "late" {
						wait += longestPause + c.timeout
					}
				}
			}
			return max(r.now(), last) + wait, last-first < c.ttl-c.timeout-4*trip
		}
		at, promised := due()
		if !promised || at >= r.plan.Length {
			continue
		}
		time.AfterFunc(at-r.now(), func() { r.judgeCleanUp(c, master) })
	}
}

func (r *run) judgeCleanUp(c *call, master int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.process.running.Err() != nil {
		return
	}
	for _, name := range c.names {
		for slot := range c.slots() {
			life := r.keyOf(master, transport.SlotKey(name, slot), c.owner)
			r.check(keysAreDeleted, life == 0, name, "master %d keeps the key of %v for another %v", master, c, life)
		}
	}
}

// judgeLife judges a key that a master has just set or prolonged. The network's mutex is held.
func (r *run) judgeLife(master int, key, value string, life time.Duration) {
	owner, known := r.owners.Load(ownerOf(value))
	if !known {
		return
	}
	c := owner.(*call)
	bound := max(c.ttl, c.MinHold)
	for _, f := range r.plan.Faults {
		if f.Kind == "clock-back" {
			bound += f.Amount
		}
	}
	r.check(keysExpire, life <= bound+slack(bound), c.names[0], "master %d keeps %q of %v for %v", master, key, c, life)
	if lease := bound - c.MinHold + c.ttl; c.MinHold > c.ttl {
		value := transport.Unsuffixed(value)
		if !slices.Contains(r.granting[value], master) {
			r.granting[value] = append(r.granting[value], master)
		}
		granted := len(r.granting[value]) >= c.process.quorum()
		r.check(holdFollowsGrant, granted || life <= lease+slack(lease), c.names[0], "master %d keeps %q of %v for %v, without a quorum", master, key, c, life)
	}
}

const (
	fewTimeouts  = 10          // what "a few master timeouts" means
	checkTimeout = time.Second // the master timeout of a check, unless the client has chosen one
)

// judgeRemains follows Close: the goroutines of the clients end, and they send nothing more.
func (r *run) judgeRemains() {
	var few, longestTTL time.Duration
	for _, p := range r.processes {
		few, longestTTL = max(few, fewTimeouts*p.longestTimeout), max(longestTTL, p.TTL)
	}
	time.Sleep(few + 100*time.Millisecond)
	r.mu.Lock()
	slowExtensions := slices.ContainsFunc(r.processes, func(p *process) bool { return p.slowExtensions })
	r.mu.Unlock()
	r.judgeGoroutines(func(stack string) bool {
		waitsForExtension := slowExtensions && strings.Contains(stack, "/go-redis/") && !strings.Contains(stack, "PubSub")
		return waitsForExtension || strings.Contains(stack, "/redlock/diagnosis.")
	})
	time.Sleep(fewTimeouts * checkTimeout)
	r.judgeGoroutines(func(stack string) bool { return slowExtensions && !strings.Contains(stack, "/redlock/diagnosis.") })

	time.Sleep(3 * longestTTL)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.processes {
		usesOtherLibrary := slices.ContainsFunc(r.plan.Callers, func(c callerPlan) bool { return c.Client == p.number && c.Call == "other-library" })
		for master, l := range p.links {
			late := l.Traffic().LastWrite.Sub(r.start.Add(max(p.ended, p.lastCall)))
			quiet := late <= fewTimeouts*p.longestTimeout || usesOtherLibrary || p.slowExtensions || p.checks && late <= fewTimeouts*checkTimeout
			r.check(goroutinesEnd, quiet, "", "%v writes to master %d %v after Close", p, master, late)
		}
	}
}

// judgeGoroutines finds the goroutines of clients that are not excused.
func (r *run) judgeGoroutines(excused func(stack string) bool) {
	for stack := range strings.SplitSeq(allStacks(), "\n\n") {
		frames, _, _ := strings.Cut(stack, "\ncreated by ")
		ours := ourFunction.FindAllString(frames, -1)
		r.check(goroutinesEnd, ours == nil || excused(frames), "", "after Close, a goroutine is still in %v", ours)
	}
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
