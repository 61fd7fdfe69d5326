package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A watch observes all of one client's requests and replies, and derives from them what the client
// may rely on. It also serves as the scheme's [chaos.Locker].
type watch struct {
	trial   *trial
	env     chaos.Env
	client  *redlock.Client
	direct  *transport.Masters // sends requests without observing them
	grants  []*grant           // one per attempt, in order
	rounds  map[*transport.Request]*round
	channel string // channel named in the client's tickets
	polled  bool   // the latest request only polled the lock
	stopped bool   // the client has crashed or been paused; see noteStop

	lastAsked map[time.Duration]*grant // latest attempt by retention; see jointOptions
}

// A grant is the state of one acquisition attempt, as derived from the masters' replies. Times are
// on the client's clock.
type grant struct {
	check.LeaseBound
	name     string
	limit    time.Duration        // time beyond which the lock may not be extended
	returned bool                 // the lock was returned to the caller
	repeated bool                 // took an extra round to win a contest or confirm its token
	open     [masterCount]int     // unanswered requests that may set the key
	released [masterCount]bool    // the master confirmed a release
	counters map[slotCounter]uint // bit set of the masters that reported each counter
}

// A round is one request sent to the masters.
type round struct {
	check.Round
	request *transport.Request
	grant   *grant
}

func (w *watch) now() time.Duration { return w.env.Clock.Now().Boot }

// left returns how much longer the client may rely on g.
func (w *watch) left(g *grant) time.Duration {
	return min(g.Left(w.now()), g.limit-w.now())
}

// masters returns the instrumented masters that the client must use. In searches that have waiters
// or rely on counters alone, it also installs an auditor on each master.
func (w *watch) masters() (observed []transport.Master) {
	for i, master := range w.env.Masters {
		observed = append(observed, transport.Observe(master,
			func(call *transport.Call) { w.sent(i, call.Request) },
			func(call *transport.Call) { w.replied(i, call) },
		))
		if w.trial.search.hasWaiters() {
			observed[i] = subscribing{observed[i], master.(transport.Subscriber)}
		}
		if w.trial.search.hasWaiters() || w.trial.search.counting {
			master.(sim.Peeker).Audit(w.auditor(i))
		}
	}
	return observed
}

// subscribing is an observed master that also supports subscriptions.
type subscribing struct {
	transport.Master
	transport.Subscriber
}

// sent records that request was sent to master. It ignores the requests of requestBrokenLock.
func (w *watch) sent(master int, request *transport.Request) {
	if request.Name == brokenName {
		return
	}
	r := w.rounds[request]
	if r == nil {
		r = w.begin(request)
	}
	if request.Op == transport.OpAcquire || request.Op == transport.OpRepair {
		r.grant.open[master]++
	}
}

// begin starts a round when request is sent for the first time. Depending on the search, it also
// clears the request's proposed token or retention, and may schedule a duplicate.
func (w *watch) begin(request *transport.Request) *round {
	r := &round{request: request}
	// An attempt that is ahead in a contest for the lock retries with the same value.
	r.grant = w.grantOf(request)
	if request.Op == transport.OpAcquire && r.grant.Value == "" {
		r.grant = w.beginAttempt(request)
	} else if request.Op == transport.OpAcquire {
		r.grant.repeated = true
		if request.AnySlot {
			w.trial.violated(exclusion, "an attempt chooses its slot twice")
		}
	}
	if w.trial.search.joint {
		w.checkJointRequest(request)
	}
	r.Round = r.grant.Ask(request.Op, majority, w.env.Clock, request.TTL-drift(request.TTL))
	w.rounds[request] = r
	if w.trial.search.hasWaiters() {
		w.noteRound(request, r.grant)
	}
	if w.trial.search.joint && w.trial.search.counting {
		request.Retention = 0 // keep the masters from evicting the counter
	}
	switch request.Op {
	case transport.OpAcquire:
		if w.trial.search.counting || w.trial.search.retention > 0 {
			request.Token = 0 // keep the clocks from masking a counter bug
		}
	case transport.OpConfirm:
		r.grant.repeated = true
	case transport.OpExtend:
		w.checkRemaining(r.grant)
	}
	if w.trial.search.mixed || w.trial.search.duplicates {
		w.maybeRepeat(request, r.grant)
	}
	return r
}

// beginAttempt records the attempt that request starts, and repeats the request if the search calls
// for that.
func (w *watch) beginAttempt(request *transport.Request) *grant {
	g := &grant{Value: request.Value, name: request.Name, limit: math.MaxInt64}
	if extend := w.trial.search.extend; extend > 0 {
		g.limit = w.now() + extend
	}
	w.grants = append(w.grants, g)
	w.lastAsked[request.Retention] = g
	if len(w.grants) <= w.trial.search.repeats {
		w.repeat(request)
	}
	return g
}

// grantOf returns the latest attempt that used r's value, or an empty grant if there is none. If
// several readers share the value, only the sender's attempt counts, unless r is a release.
func (w *watch) grantOf(r *transport.Request) *grant {
	if w.trial.search.joint && r.Shared && r.Op != transport.OpRelease {
		return w.jointGrantOf(r)
	}
	return w.lastAttempt(func(g *grant) bool { return g.Value == r.Value })
}

func (w *watch) lastAttempt(matches func(*grant) bool) *grant {
	for _, g := range slices.Backward(w.grants) {
		if matches(g) {
			return g
		}
	}
	return new(grant) // no known grant
}

// minUptime is the uptime that a master must report before it counts, for rejoin delays under a
// second.
const minUptime = 2 * time.Second

// replied records a master's reply before the client receives it.
func (w *watch) replied(master int, call *transport.Call) {
	r, reply := w.rounds[call.Request], call.Reply
	if w.trial.verbose {
		fmt.Printf("%v client %s: %v %q on %c: %v %d %q %v\n",
			w.now(), w.env.Client, call.Op, call.Value, 'A'+master,
			reply.Status, reply.Token, reply.Holder, reply.Err)
	}
	if r == nil || reply.Err != nil {
		return
	}
	// With a rejoin delay, recently restarted masters do not count, regardless of their reply.
	if !w.trial.search.rejoin || reply.Uptime >= minUptime || call.Op == transport.OpRelease {
		r.Count(reply)
	}
	w.noteCounter(master, r.grant, call)
	switch call.Op {
	case transport.OpAcquire, transport.OpRepair:
		r.grant.open[master]--
	case transport.OpRelease:
		r.grant.released[master] = true
	}
}

// drift returns the documented default drift allowance, which is subtracted from the TTL to give
// the validity.
func drift(ttl time.Duration) time.Duration { return ttl/100 + 2*time.Millisecond }

// repeat makes the shared master execute request again after a delay, as if the first reply had
// been lost and a client library or proxy had retried.
func (w *watch) repeat(request *transport.Request) {
	var b [1]byte
	w.env.Random.Read(b[:])
	again := *request
	delay := time.Duration(b[0]) * time.Millisecond
	w.env.Clock.AfterFunc(delay, func() { w.direct.SendTo(shared, &again, discard{}) })
}

// discard drops replies that no caller is waiting for.
type discard struct{}

func (discard) Receive(int, transport.Reply) {}

// Acquire implements chaos.Locker.
func (w *watch) Acquire(ctx context.Context, name string) (chaos.Hold, error) {
	t := w.trial
	earlier := len(t.granted)
	var opts []redlock.Option
	if t.search.retention > 0 && earlier > 0 {
		opts = append(opts, redlock.WithFenceRetention(t.search.retention))
	}
	lock, err := w.client.TryAcquire(ctx, name, opts...)
	g := w.lastGrant(name)
	if err != nil {
		if t.search.tidy == noKey {
			w.checkLater(g, 1)
		}
		return nil, err
	}
	if late := w.now() - g.Granted; late > 0 && !g.repeated {
		t.violated(progress, "the lock was granted %v after a quorum was reached", late)
	}
	if w.left(g) <= 0 {
		t.violated(validity, "the lock was granted %v after its lease had expired", -w.left(g))
	}
	h := w.watchHold(lock, g, lock.Context())
	t.checkToken(h, earlier)
	if t.search.revokes {
		w.revokeSoon(g)
	}
	return h, nil
}

// revokeSoon revokes g on all masters after a short delay.
func (w *watch) revokeSoon(g *grant) {
	revoke := transport.RevokeRequest(transport.Kind{}, g.name, g.Value, false)
	revoke.Timeout = ttl
	w.env.Clock.AfterFunc(ttl/10, func() { w.direct.Send(&revoke, discard{}) })
}

// watchHold monitors lock until it is released, and checks that ctx is done once the lock is no
// longer valid.
func (w *watch) watchHold(lock *redlock.Lock, g *grant, ctx context.Context) *hold {
	return (&hold{Lock: lock, watch: w, grant: g, ctx: ctx}).begin()
}
