package verify

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// This file defines the history that the recorder keeps: its locks, calls and grants. Times are
// measured from the start of the run.

// A lock is what the checkers know about one lock name.
type lock struct {
	name    string
	asking  []*call // the calls that are requesting it
	grants  []*grant
	sharers []*call // all calls so far that share their owner, as readers or in a crowd
	episode episode
	watch   watch

	// revocations maps each owner that was passed to Revoke to the time when Status showed it.
	revocations map[string]time.Duration
}

// A call is the record of one request for locks. A leader begins its call again for each term.
type call struct {
	*plan.CallerSpec
	process      *process
	crowd        *crowd // nil for most calls
	label, owner string
	names        []string
	ttl, timeout time.Duration
	start        time.Duration
	requested    int           // see recorder.sequence
	finished     time.Duration // when it failed or released its locks; plan.Never until then

	releaseErr error         // the result of Do's release, unless it runs in the background
	releasedAt time.Duration // when that result was known

	granted, losses map[string]int // the calls of Trace.Granted and Trace.Lost, by name

	missing   []string                 // the names that it does not have yet; it waits for the first
	since     time.Duration            // when it began to wait for missing[0]
	lastAsked time.Duration            // when it last asked the masters for a lock or a token
	attempts  map[string]time.Duration // by name: when the successful attempt began
	grants    map[string]*grant
	passes    int           // how often a later call has overtaken it
	lastPass  time.Duration // when it was last overtaken
}

func (c *call) String() string { return c.label }

// waits reports whether the call waits for a holder.
func (c *call) waits() bool { return c.Call != plan.CallTryAcquire && c.MaxWait >= 0 }

// overdue reports whether the maximum wait of the call has passed.
func (c *call) overdue() bool {
	waited := c.process.run.Now() - c.since
	return c.MaxWait > 0 && waited+slack(waited) >= c.MaxWait
}

// firstLease returns the longest lease that the call may ask for before it places a minimum hold.
func (c *call) firstLease() time.Duration { return max(c.ttl, 2*c.timeout) }

// timesGranted returns how many grants the call has had for these names, including those that its
// caller never saw.
func (c *call) timesGranted(names ...string) (n int) {
	for _, name := range names {
		n += c.granted[name]
	}
	return n
}

// waitFor records that the call now starts to wait for the first of the missing names.
func (c *call) waitFor(missing []string) {
	c.missing = missing
	c.since = c.process.run.Now()
	c.passes = 0
}

// A grant is the record of a lock that was returned to a caller.
type grant struct {
	*redlock.Lock
	call     *call
	began    time.Duration // when its attempt began
	at       time.Duration // when it was returned
	returned int           // see recorder.sequence
	until    time.Duration // when its latest lease expires

	ended       time.Duration // when its context was canceled; plan.Never until then
	loss        error         // why it ended, unless it was released
	stopped     bool          // the caller has finished its work
	keepHold    bool          // the minimum hold was not canceled
	mustSurvive bool          // its caller extends it in time, and has not given it up

	lastExtend  time.Duration // when its caller last called Extend; 0 before the first call
	extendsLate bool          // its caller has let more than a TTL pass before such a call

	renewed    time.Duration // when it was granted or last extended
	keyMasters map[int]bool  // the masters whose key covers all of the latest lease
}

func (g *grant) String() string { return fmt.Sprintf("%v with token %d", g.call, g.Token()) }

// key returns the Redis key of the grant's slot.
func (g *grant) key() string { return transport.SlotKey(g.Name(), g.Slot()) }

// canceled reports whether the contexts of the call's process were canceled since the call began.
func (c *call) canceled() bool {
	return slices.ContainsFunc(c.process.cancelations, func(at time.Duration) bool { return at >= c.start })
}
