package schemes

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// redlockNaive is a deliberately flawed Redlock, which serves as a control. It is neither the
// published algorithm (see redlockPublished) nor redsync. It succeeds if a majority granted the lock
// ("Distributed locks with Redis", "The Redlock Algorithm"), and has these flaws:
//
//   - It contacts the masters sequentially, each with a long timeout, so silent masters use up much
//     of its lease.
//   - It does not check the elapsed time after reaching a majority (steps 3 and 4), so its grants
//     may already have expired (Kleppmann, "Breaking Redlock with bad timings", 2nd example;
//     antirez, "Is Redlock safe?").
//   - It computes the remaining time from the wall clock, which can be set back (Kleppmann, "Using
//     time to solve consensus").
//   - It releases only the grants it knows about. Step 5 calls for a release on all masters,
//     because a reply may have been lost.
//   - It has no fencing token (Kleppmann, "Making the lock safe with fencing").
var redlockNaive = chaos.Scheme{
	Name:    "redlock-naive",
	About:   "a deliberately flawed Redlock that asks the masters in turn and ignores the elapsed time; no token, and neither the published algorithm nor redsync",
	Masters: 5,
	Open:    func(env chaos.Env) (chaos.Locker, error) { return naiveClient{newPlainClient(env)}, nil },
}

type naiveClient struct{ plainClient }

func (c naiveClient) Acquire(ctx context.Context, name string) (chaos.Hold, error) {
	a, err := c.newAttempt(name, c.env.TTL/4) // generous, because no scenario is about a busy machine
	if err != nil {
		return nil, fmt.Errorf("acquire %q: %w", name, err)
	}
	a.targets = nil // only the masters whose grant was received
	var errs []error
	for master := range c.env.Masters {
		if ok, err := a.set(ctx, master); err != nil {
			errs = append(errs, err)
		} else if ok {
			a.targets = append(a.targets, master)
		}
	}
	if err := a.checkMajority(len(a.targets), errs); err != nil {
		a.broadcast(ctx, transport.OpRelease)
		return nil, fmt.Errorf("acquire %q: %w", name, err)
	}
	h := &naiveHold{attempt: a}
	h.begin()
	return h, nil
}

type naiveHold struct {
	*attempt
	until time.Time // lease expiry on the wall clock
}

func (h *naiveHold) begin() { h.until = h.env.Clock.Now().Wall.Add(h.request.TTL) }

func (h *naiveHold) Remaining() time.Duration { return max(h.until.Sub(h.env.Clock.Now().Wall), 0) }

func (h *naiveHold) Extend(ctx context.Context) error {
	err := h.requireMajority(ctx, transport.OpExtend)
	if err == nil {
		h.begin()
	}
	return err
}
