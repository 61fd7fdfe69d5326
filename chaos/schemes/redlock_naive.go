package schemes

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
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
	Open: func(env chaos.Env) (chaos.Locker, error) {
		return naiveClient{env, transport.NewMasters(env.Masters, env.Clock)}, nil
	},
}

type naiveClient struct {
	env     chaos.Env
	masters *transport.Masters // shared by all locks, since each master has one request queue
}

func (c naiveClient) Acquire(ctx context.Context, name string) (chaos.Hold, error) {
	value, err := newValue(c.env)
	if err != nil {
		return nil, fmt.Errorf("acquire %q: %w", name, err)
	}
	h := &naiveHold{env: c.env, masters: c.masters, request: transport.Request{
		Name:      name,
		Value:     value,
		TTL:       c.env.TTL,
		Timeout:   c.env.TTL / 4, // generous, because no scenario is about a busy machine
		Retention: c.env.TTL,     // for the script's counter, which this scheme ignores
	}}
	n := len(c.env.Masters)
	failed := 0
	var last error
	for master := range n {
		ok, err := h.set(ctx, master)
		switch {
		case err != nil:
			failed++
			last = err
		case ok:
			h.granted = append(h.granted, master)
		}
	}
	need := quorum.Majority(n)
	if len(h.granted) >= need {
		h.begin()
		return h, nil
	}
	h.broadcast(ctx, transport.OpRelease)
	if failed > n-need {
		return nil, fmt.Errorf("acquire %q: %w: %d of %d masters failed; last error: %w",
			name, redlock.ErrNoQuorum, failed, n, last)
	}
	return nil, fmt.Errorf("acquire %q: %w: %d of %d masters granted the lock", name, redlock.ErrHeld, len(h.granted), n)
}

type naiveHold struct {
	env     chaos.Env
	masters *transport.Masters
	request transport.Request
	granted []int     // masters whose grant was received; for majoritySemaphore, all masters
	until   time.Time // lease expiry on the wall clock
}

// set asks one master for the lock.
func (h *naiveHold) set(ctx context.Context, master int) (ok bool, err error) {
	ctx, cancel := clock.WithTimeout(ctx, h.env.Clock, h.request.Timeout)
	defer cancel()
	ttl := strconv.FormatInt(h.request.TTL.Milliseconds(), 10)
	_, ok, err = h.env.Redis.Do(ctx, master, "SET", h.request.Name, h.request.Value, "NX", "PX", ttl)
	return ok, err
}

func (h *naiveHold) begin() { h.until = h.env.Clock.Now().Wall.Add(h.request.TTL) }

func (h *naiveHold) Token() redlock.Token { return 0 }

func (h *naiveHold) Remaining() time.Duration { return max(h.until.Sub(h.env.Clock.Now().Wall), 0) }

func (h *naiveHold) Extend(ctx context.Context) error {
	err := h.requireMajority(ctx, transport.OpExtend)
	if err == nil {
		h.begin()
	}
	return err
}

func (h *naiveHold) Release(ctx context.Context) error {
	h.env.Pass(chaos.BeforeDelete)
	return h.requireMajority(ctx, transport.OpRelease)
}

// requireMajority is like broadcast but returns an error unless a majority of the masters performed
// op.
func (h *naiveHold) requireMajority(ctx context.Context, op transport.Op) error {
	n := len(h.env.Masters)
	if done := h.broadcast(ctx, op); done < quorum.Majority(n) {
		return fmt.Errorf("%v %q: %w: only %d of %d masters had the lock",
			op, h.request.Name, redlock.ErrExpired, done, n)
	}
	return nil
}

// broadcast sends op to the masters in h.granted and returns how many performed it.
func (h *naiveHold) broadcast(ctx context.Context, op transport.Op) (done int) {
	r := h.request
	r.Op = op
	for _, reply := range h.masters.Gather(ctx, r.Timeout, len(h.granted), func(i int, to transport.Receiver) {
		h.masters.SendTo(h.granted[i], &r, to)
	}) {
		if reply.Err == nil && reply.Status == transport.Done {
			done++
		}
	}
	return done
}
