package schemes

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// Locks with multiple holders.

// Limit is the number of clients that may hold a semaphore at once.
const Limit = 3

var redlockSlots = chaos.Scheme{
	Name:           "redlock-slots",
	About:          "redlock with WithSlots(3): a majority must grant the same slot",
	Masters:        5,
	Validity:       defaultValidity,
	Waits:          true,
	DelaysVotes:    true,
	SeveralHolders: true,
	HasHolders:     true,
	Open: func(env chaos.Env) (chaos.Locker, error) {
		return openRedlock(env, chaos.Share{Limit: Limit},
			redlock.WithSlots(Limit), redlock.WithMasterTimeout(semaphoreTimeout(env)))
	},
}

var redlockShared = chaos.Scheme{
	Name:           "redlock-shared",
	About:          "redlock, where clients 1 and 2 write, and the others read with WithShared",
	Masters:        5,
	Validity:       defaultValidity,
	Waits:          true,
	DelaysVotes:    true,
	SeveralHolders: true,
	Open: func(env chaos.Env) (chaos.Locker, error) {
		if env.Client == "1" || env.Client == "2" {
			return openRedlock(env, chaos.Share{})
		}
		return openRedlock(env, chaos.Share{Reader: true}, redlock.WithShared())
	},
}

// majoritySemaphore sends the same first request as redlock-slots, but counts every master that
// granted a slot, even if the slots differ.
var majoritySemaphore = chaos.Scheme{
	Name:           "majority-semaphore",
	About:          "a majority-vote semaphore: each of five masters admits 3 clients, and a client needs a majority",
	Masters:        5,
	SeveralHolders: true,
	Open: func(env chaos.Env) (chaos.Locker, error) {
		return semaphoreClient{newPlainClient(env)}, nil
	},
}

// semaphoreTimeout returns the master timeout for both semaphores. It is long enough for
// high-latency masters to reply.
func semaphoreTimeout(env chaos.Env) time.Duration { return env.TTL / 2 }

type semaphoreClient struct{ plainClient }

func (c semaphoreClient) Acquire(ctx context.Context, name string) (chaos.Hold, error) {
	a, err := c.newAttempt(name, semaphoreTimeout(c.env))
	if err != nil {
		return nil, fmt.Errorf("acquire %q: %w", name, err)
	}
	a.request.Kind = transport.Kind{Slots: Limit}
	a.request.AnySlot, a.request.Token = true, 1
	h := &naiveHold{attempt: a}
	h.begin()
	admitted := h.broadcast(ctx, transport.OpAcquire)
	h.request.AnySlot = false
	if err := h.checkMajority(admitted, nil); err != nil {
		h.broadcast(ctx, transport.OpRelease)
		return nil, fmt.Errorf("acquire %q: %w", name, err)
	}
	return semaphoreHold{h}, nil
}

type semaphoreHold struct{ *naiveHold }

func (semaphoreHold) Share() chaos.Share           { return chaos.Share{Limit: Limit, Slot: chaos.NoSlot} }
func (semaphoreHold) Extend(context.Context) error { return errors.ErrUnsupported }
