package schemes

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// redlockPublished follows "Distributed locks with Redis", whose five steps are numbered in Acquire.
// It has no fencing token. That page leaves three choices open:
//
//   - The clock. This lock uses a monotonic clock, which cannot be set. It therefore overestimates
//     its lease after a suspend that stops that clock.
//   - The allowance for clock drift, which the page puts at a few milliseconds. This lock reserves
//     1% of the TTL plus 2 ms, because with only 2 ms, a clock that is 1% slow breaks it.
//   - The timeout for a master, which must be short compared to the TTL. This lock waits for an
//     eighth of it. The page's example is at most 0.5%, but the harness's leases are so short that
//     a busy machine would miss that.
//
// The caller must stop working before the lease expires, wait for a random time before it retries,
// and limit the number of extensions.
var redlockPublished = chaos.Scheme{
	Name:    "redlock-published",
	About:   "Redlock as published by Redis: SET NX PX on five masters at once, an elapsed-time check, and no token",
	Masters: 5,
	Open: func(env chaos.Env) (chaos.Locker, error) {
		return publishedClient{env, transport.NewMasters(env.Masters, env.Clock)}, nil
	},
}

type publishedClient struct {
	env     chaos.Env
	masters *transport.Masters // runs the scripts that release and extend a key
}

func (c publishedClient) Acquire(ctx context.Context, name string) (chaos.Hold, error) {
	value, err := newValue(c.env)
	if err != nil {
		return nil, fmt.Errorf("acquire %q: %w", name, err)
	}
	h := &publishedHold{publishedClient: c, name: name, value: value}

	// Step 1: read the clock.
	start := h.now()

	// Step 2: set the same key and random value on all masters at once.
	err = h.requireMajority(ctx, h.set, redlock.ErrHeld)

	// Step 3: the client has the lock only if a majority granted it, and did so in time.
	expiry := start + defaultValidity(c.env.TTL)
	if err == nil && h.now() >= expiry {
		err = redlock.ErrExpired
	}

	// Step 4: the lease counts from the start, so the elapsed time is already used up.
	if err == nil {
		h.expiry.Store(int64(expiry))
		h.valid, h.cancel = context.WithCancelCause(context.Background())
		h.cancelAtExpiry()
		return h, nil
	}

	// Step 5: otherwise, release the lock on all masters, because a grant's reply may have been lost.
	h.askAll(context.WithoutCancel(ctx), h.ifOwner(transport.OpRelease))
	return nil, fmt.Errorf("acquire %q: %w", name, err)
}

type publishedHold struct {
	publishedClient
	name, value string
	expiry      atomic.Int64    // a reading of now
	valid       context.Context // done once the lease has expired
	cancel      context.CancelCauseFunc
}

// Release deletes the client's key on all masters ("Releasing the Lock").
func (h *publishedHold) Release(ctx context.Context) error {
	h.env.Pass(chaos.BeforeDelete)
	if err := h.requireMajority(ctx, h.ifOwner(transport.OpRelease), redlock.ErrExpired); err != nil {
		return fmt.Errorf("release %q: %w", h.name, err)
	}
	return nil
}

// Extend succeeds if a majority resets the key's TTL before the lease expires ("Extending the lock").
func (h *publishedHold) Extend(ctx context.Context) error {
	start := h.now()
	err := h.requireMajority(ctx, h.ifOwner(transport.OpExtend), redlock.ErrExpired)
	if err == nil && h.Remaining() == 0 {
		err = redlock.ErrExpired
	}
	if err != nil {
		return fmt.Errorf("extend %q: %w", h.name, err)
	}
	h.expiry.Store(int64(start + defaultValidity(h.env.TTL)))
	return nil
}

func (h *publishedHold) Token() redlock.Token { return 0 }

func (h *publishedHold) Remaining() time.Duration {
	return max(time.Duration(h.expiry.Load())-h.now(), 0)
}

// Context lets the harness's clients stop working when the lease expires, as the page requires.
func (h *publishedHold) Context() context.Context { return h.valid }

func (h *publishedHold) now() time.Duration { return h.env.Clock.Now().Boot }

// cancelAtExpiry cancels the lease's context once the lease has expired, however often it is extended.
func (h *publishedHold) cancelAtExpiry() {
	if left := h.Remaining(); left > 0 {
		h.env.Clock.AfterFunc(left, h.cancelAtExpiry)
	} else {
		h.cancel(redlock.ErrExpired)
	}
}

// A command runs on one master, and reports whether it changed the key.
type command func(ctx context.Context, master int) (bool, error)

func (h *publishedHold) set(ctx context.Context, master int) (bool, error) {
	ttl := strconv.FormatInt(h.env.TTL.Milliseconds(), 10)
	_, ok, err := h.env.Redis.Do(ctx, master, "SET", h.name, h.value, "NX", "PX", ttl)
	return ok, err
}

// ifOwner returns a command that performs op atomically, and only if the key has the client's value.
func (h *publishedHold) ifOwner(op transport.Op) command {
	r := transport.Request{Op: op, Name: h.name, Value: h.value, TTL: h.env.TTL, Retention: h.env.TTL, Timeout: h.timeout()}
	return func(ctx context.Context, master int) (bool, error) {
		reply := h.masters.Ask(ctx, master, r)
		return reply.Status == transport.Done, reply.Err
	}
}

func (h *publishedHold) timeout() time.Duration { return h.env.TTL / 8 }

// requireMajority runs do on all masters. If enough of them reply, but no majority changes the key,
// the error matches refusal.
func (h *publishedHold) requireMajority(ctx context.Context, do command, refusal error) error {
	n := len(h.env.Masters)
	changed, errs := h.askAll(ctx, do)
	switch {
	case changed >= quorum.Majority(n):
		return nil
	case n-len(errs) < quorum.Majority(n):
		return fmt.Errorf("%w: %d of %d masters failed; last error: %w", redlock.ErrNoQuorum, len(errs), n, errs[len(errs)-1])
	}
	return fmt.Errorf("%w: only %d of %d masters agreed", refusal, changed, n)
}

// askAll runs do on all masters at once, and waits until each has replied or timed out.
func (h *publishedHold) askAll(ctx context.Context, do command) (changed int, errs []error) {
	ctx, cancel := clock.WithTimeout(ctx, h.env.Clock, h.timeout())
	defer cancel()

	// The clock starts and awaits the requests, because a plain goroutine cannot run in virtual time.
	var mu sync.Mutex
	pending := len(h.env.Masters)
	finished, finish := context.WithCancel(context.Background())
	defer finish()
	for master := range h.env.Masters {
		h.env.Clock.AfterFunc(0, func() {
			ok, err := do(ctx, master)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs = append(errs, err)
			} else if ok {
				changed++
			}
			if pending--; pending == 0 {
				finish()
			}
		})
	}
	h.env.Clock.Sleep(finished, clock.Forever)
	return changed, errs
}
