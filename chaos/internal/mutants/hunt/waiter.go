package main

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock"
)

// A kind describes the type of lock that waiters request.
type kind struct {
	name    string
	slots   int
	readers int // readers out of every four calls
}

func (k kind) exclusive() bool { return k.slots == 1 && k.readers == 0 }

// A waiter is a client that calls Acquire with subscriptions, for any kind of lock.
type waiter struct {
	*watch
	calls   int
	changed time.Duration // when a call last returned or released its lock
}

// A call is one invocation of Acquire or TryAcquire.
type call struct {
	client   *waiter
	owner    string // embedded in the call's lock values
	reader   bool
	tries    bool          // uses TryAcquire, so does not wait
	began    time.Duration // start time; all waiters' clocks are accurate
	front    time.Duration // when the client's earlier calls finished
	limit    time.Duration // maximum wait
	released time.Duration
	cancel   func()

	// retention is the call's fence retention if it shares its owner with the client's other
	// readers, and 0 otherwise. It is unique within the client, so it identifies the call's
	// requests; see jointOptions.
	retention time.Duration

	passer      *waiter       // last client granted the lock during the wait; reset by advance
	passedSince time.Duration // when that client's streak of grants began
	passes      int           // grants to others during the wait
	requests    int           // rounds spent requesting or polling the lock
}

// Acquire implements chaos.Locker.
func (c *waiter) Acquire(ctx context.Context, name string) (chaos.Hold, error) {
	s := c.trial.search
	c.trial.lock = name
	if s.callers > 0 && c.calls == 0 {
		for range c.pick(1 + s.callers) {
			if s.joint {
				c.env.Clock.AfterFunc(0, func() { c.useJointly(ctx, name) })
			} else {
				c.env.Clock.AfterFunc(c.upTo(ttl/8), func() { c.useOnce(ctx, name) })
			}
		}
	}
	if s.races {
		c.env.Clock.Sleep(ctx, ttl-c.now()%ttl) // all clients wake at the next multiple of ttl
	} else if !s.eager && c.pick(2) == 0 {
		c.env.Clock.Sleep(ctx, c.upTo(ttl/4))
	}
	h, err := c.acquire(ctx, name)
	if err != nil {
		return nil, err
	}
	if s.longest > 0 {
		c.env.Clock.Sleep(ctx, c.upTo(s.longest))
	}
	return h, nil
}

// useOnce runs an additional caller in the client's process.
func (c *waiter) useOnce(ctx context.Context, name string) {
	if h, err := c.acquire(ctx, name); err == nil {
		c.env.Clock.Sleep(ctx, c.upTo(c.trial.search.longest))
		h.Release(ctx)
	}
}

// newCall generates a random call.
func (c *waiter) newCall() *call {
	s := c.trial.search
	c.calls++
	next := &call{
		client: c, owner: fmt.Sprintf("call %s.%d", c.env.Client, c.calls), reader: c.pick(4) < s.kind.readers,
		tries: s.races || s.givesUp && c.pick(6) == 0, began: c.now(), front: c.now(), limit: maxWait,
	}
	if s.givesUp && !next.tries && c.pick(3) == 0 {
		next.limit = c.upTo(ttl / 2)
	}
	return next
}

// maxWait exceeds the combined duration of all holds in a schedule.
const maxWait = 100 * ttl

// acquire makes one call to Acquire or TryAcquire, records it in the trial and checks the result.
// The wait is limited either by WithMaxWait or by canceling the context.
func (c *waiter) acquire(ctx context.Context, name string) (*hold, error) {
	t, call := c.trial, c.newCall()
	opts := []redlock.Option{redlock.WithOwner(call.owner), redlock.WithSlots(t.search.kind.slots)}
	if call.reader {
		opts = append(opts, redlock.WithShared())
	}
	if call.reader && t.search.joint {
		opts = append(opts, c.jointOptions(call)...)
	}
	ctx, call.cancel = context.WithCancel(ctx)
	defer call.cancel()
	if c.pick(2) == 0 {
		opts = append(opts, redlock.WithMaxWait(call.limit))
	} else {
		defer c.env.Clock.AfterFunc(call.limit, call.cancel)()
	}
	acquire, earlier := c.client.Acquire, len(t.granted)
	if call.tries {
		acquire = c.client.TryAcquire
	}

	t.begin(call)
	lock, err := acquire(ctx, name, opts...)
	t.end(call, err == nil)
	c.checkLeftovers(call)
	if err != nil {
		return nil, err
	}
	h := &hold{Lock: lock, watch: c.watch, grant: c.lastGrantOf(call), ctx: lock.Context(), call: call}
	t.checkToken(h, earlier)
	if t.search.joint {
		h.checkJointToken()
	}
	return h.begin(), nil
}

// noteRelease records that a call's lock is about to be released, and schedules the check for
// leftover keys. In a search whose callers give up, it sometimes also cancels the oldest wait.
func (c *waiter) noteRelease(holder *call) {
	holder.released = c.now()
	c.trial.checkUse(holder.released)
	c.advance()
	c.checkLeftovers(holder)
	if t := c.trial; t.search.givesUp && len(t.calls) > 0 && c.pick(4) == 0 {
		next := t.calls[0] // make it give up just as the masters notify it
		next.client.env.Clock.AfterFunc(c.upTo(2*time.Millisecond), func() {
			next.limit = min(next.limit, c.now()-next.began)
			next.cancel()
		})
	}
}

// lastGrantOf returns the record of c's latest attempt, whether or not it succeeded. It finds the
// attempt by c's owner or, if the owner is shared, by c's retention.
func (w *watch) lastGrantOf(c *call) *grant {
	if c.retention > 0 {
		return w.lastAsked[c.retention]
	}
	return w.lastAttempt(func(g *grant) bool { return keyspace.OwnerOf(g.Value) == c.owner })
}
