package schemes

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// redlockPublished follows "Distributed locks with Redis", whose five steps are numbered in Acquire.
// It has no fencing token, and it counts the vote of a master that has just restarted, as this
// project's client does only with WithRejoinDelay(0). That page leaves three choices open:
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
// and limit the number of extensions. The operator must run the masters without replicas, and either
// fsync every write or delay each restart until all leases have expired. The faults master-amnesia,
// master-disk-loss, master-power-loss and failover therefore use setups that the page rules out.
var redlockPublished = chaos.Scheme{
	Name:    "redlock-published",
	About:   "Redlock as published by Redis: SET NX PX on five masters at once, an elapsed-time check, and no token",
	Masters: 5,
	Open:    func(env chaos.Env) (chaos.Locker, error) { return publishedClient{newPlainClient(env)}, nil },
}

type publishedClient struct{ plainClient }

func (c publishedClient) Acquire(ctx context.Context, name string) (chaos.Hold, error) {
	a, err := c.newAttempt(name, c.env.TTL/8)
	if err != nil {
		return nil, fmt.Errorf("acquire %q: %w", name, err)
	}
	h := &publishedHold{attempt: a}

	// Step 1: read the clock.
	start := h.now()

	// Step 2: send SET NX PX with the same random value to all masters at once.
	granted, errs := h.setOnAll(ctx)

	// Step 3: the client has the lock only if a majority granted it, and did so in time.
	expiry := start + defaultValidity(c.env.TTL)
	err = h.checkMajority(granted, errs)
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
	h.broadcast(ctx, transport.OpRelease)
	return nil, fmt.Errorf("acquire %q: %w", name, err)
}

type publishedHold struct {
	*attempt
	expiry atomic.Int64    // a reading of now
	valid  context.Context // done once the lease has expired
	cancel context.CancelCauseFunc
}

// setOnAll asks all masters at once, and waits until each has replied or timed out. The clock starts
// and awaits the requests, because a plain goroutine cannot run in virtual time.
func (h *publishedHold) setOnAll(ctx context.Context) (granted int, errs []error) {
	var mu sync.Mutex
	pending := len(h.targets)
	finished := clock.NewSignal(h.env.Clock)
	for _, master := range h.targets {
		h.env.Clock.AfterFunc(0, func() {
			ok, err := h.set(ctx, master)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs = append(errs, err)
			} else if ok {
				granted++
			}
			if pending--; pending == 0 {
				finished.Set()
			}
		})
	}
	finished.Wait(context.Background(), clock.Forever)
	return granted, errs
}

// Extend succeeds if a majority resets the key's TTL before the lease expires ("Extending the lock").
func (h *publishedHold) Extend(ctx context.Context) error {
	start := h.now()
	if err := h.requireMajority(ctx, transport.OpExtend); err != nil {
		return err
	}
	if h.Remaining() == 0 {
		return fmt.Errorf("extend %q: %w", h.request.Name, redlock.ErrExpired)
	}
	h.expiry.Store(int64(start + defaultValidity(h.env.TTL)))
	return nil
}

func (h *publishedHold) now() time.Duration { return h.env.Clock.Now().Boot }

func (h *publishedHold) Remaining() time.Duration {
	return max(time.Duration(h.expiry.Load())-h.now(), 0)
}

// Context lets the harness's clients stop working when the lease expires, as the page requires.
func (h *publishedHold) Context() context.Context { return h.valid }

// cancelAtExpiry cancels the lease's context once the lease has expired, however often it is extended.
func (h *publishedHold) cancelAtExpiry() {
	if left := h.Remaining(); left > 0 {
		h.env.Clock.AfterFunc(left, h.cancelAtExpiry)
	} else {
		h.cancel(redlock.ErrExpired)
	}
}
