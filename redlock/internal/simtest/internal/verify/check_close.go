package verify

import (
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// The checkers in this file verify that a closed client leaves nothing running: after a grace period,
// its goroutines must have exited, and it must send nothing more.
//
// r.check(guarantee, condition, ...) reports a violation of the guarantee if the condition is false.

// gracePeriods limits how long each kind of goroutine may keep running after Close.
type gracePeriods struct {
	ordinary      time.Duration
	check         time.Duration // for a check of the masters, such as Client.Check
	slowExtension time.Duration // for the retry of a failed extension, which waits longer for replies
}

// gracePeriodsOf returns the grace periods for a client's goroutines.
func (r *recorder) gracePeriodsOf(p *process) gracePeriods {
	grace := gracePeriods{ordinary: fewTimeouts * p.longestTimeout}
	// A check has a master timeout of its own, which may be longer than that of any lock.
	grace.check = grace.ordinary + fewTimeouts*checkTimeout
	if len(p.failedExtensions) > 0 {
		// A slow extension waits in go-redis for up to a minute, and Close cannot interrupt it.
		last := slices.Max(p.failedExtensions)
		grace.slowExtension = grace.ordinary + last + time.Minute - min(p.ended, r.Now())
	}
	return grace
}

// checkAfterClose checks that the closed clients' goroutines exit, and that they send nothing more.
func (r *recorder) checkAfterClose() {
	closed := r.Now()
	ordinary, longestTTL := r.longestGraceAndTTL()
	time.Sleep(ordinary)

	// Fewer goroutines are allowed after each grace period.
	longest, slowRequests := r.extendedGracePeriods()
	remaining := r.checkGoroutines(allowedGoroutines{checks: true, requests: slowRequests})
	if remaining {
		time.Sleep(closed + longest.check - r.Now())
		remaining = r.checkGoroutines(allowedGoroutines{requests: slowRequests})
	}
	if remaining {
		time.Sleep(closed + longest.slowExtension - r.Now())
		r.checkGoroutines(allowedGoroutines{})
	}

	time.Sleep(3 * longestTTL) // gives any leaked timer the time to fire
	r.checkLastWrites()
}

// longestGraceAndTTL returns the longest ordinary grace period and the longest TTL of any client.
func (r *recorder) longestGraceAndTTL() (grace, ttl time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.processes {
		grace = max(grace, r.gracePeriodsOf(p).ordinary)
		ttl = max(ttl, p.TTL)
	}
	return grace, ttl
}

// extendedGracePeriods returns the longest grace periods for checks and slow extensions, and the
// number of requests that those extensions may have left waiting.
func (r *recorder) extendedGracePeriods() (longest gracePeriods, slowRequests int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.processes {
		grace := r.gracePeriodsOf(p)
		longest.check = max(longest.check, grace.check)
		longest.slowExtension = max(longest.slowExtension, grace.slowExtension)
		// Each slow extension may leave one goroutine per master in go-redis.
		slowRequests += len(p.failedExtensions) * len(p.Links)
	}
	return longest, slowRequests
}

// checkLastWrites checks that closed clients have stopped writing. This detects leaked timers,
// which do not show up as goroutines.
func (r *recorder) checkLastWrites() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.processes {
		usesOtherLibrary := func(c plan.CallerSpec) bool {
			return c.Client == p.Number && c.Call == plan.CallOtherLibrary
		}
		if slices.ContainsFunc(r.plan.Callers, usesOtherLibrary) {
			continue // a link cannot tell the writes of that library from those of the client
		}

		grace := r.gracePeriodsOf(p)
		allowed := max(grace.ordinary, grace.slowExtension)
		if p.checks {
			allowed = max(allowed, grace.check)
		}
		for master, l := range p.Links {
			late := l.Traffic().LastWrite.Sub(r.Start.Add(max(p.ended, p.lastCall)))
			r.check(goroutinesEnd, late <= allowed, world.AllLocks,
				"%v writes to master %d %v after Close", p, master, late)
		}
	}
}

// allowedGoroutines describes the goroutines of closed clients that may still be running.
type allowedGoroutines struct {
	checks   bool // all that belong to a check of the masters
	requests int  // this many that wait in go-redis for a reply
}

// checkGoroutines checks the goroutines that closed clients have left, and reports whether there
// are any.
func (r *recorder) checkGoroutines(limit allowedGoroutines) (found bool) {
	for stack := range strings.SplitSeq(allStacks(), "\n\n") {
		frames, _, _ := strings.Cut(stack, "\ncreated by ")
		ours := ourFunction.FindAllString(frames, -1)
		belongsToCheck := strings.Contains(frames, "/internal/diagnosis.") ||
			strings.Contains(frames, "transport.(*worker).look")
		awaitsReply := strings.Contains(frames, "/go-redis/") &&
			strings.Contains(frames, "transport.(*worker).exchange")

		allowed := ours == nil
		switch {
		case belongsToCheck:
			allowed = limit.checks
		case awaitsReply:
			allowed = limit.requests > 0
			limit.requests--
		}

		found = found || ours != nil
		r.check(goroutinesEnd, allowed, world.AllLocks, "after Close, a goroutine is still in %v", ours)
	}
	return found
}

// ourFunction matches the client's functions in a stack trace.
var ourFunction = regexp.MustCompile(`/(redlock|internal/diagnosis|internal/transport|redlock/internal/` +
	`(queue|lease|link|round|handover|gap|resend|entry|overlap|otherlist|inspect))\.(\(\*\w+\)\.)?\w+`)

// allStacks returns the stack traces of all goroutines.
func allStacks() string {
	for size := 1 << 16; ; size *= 4 {
		stacks := make([]byte, size)
		if n := runtime.Stack(stacks, true); n < size {
			return string(stacks[:n])
		}
	}
}
