package schemes

import (
	"context"
	"sync"

	"github.com/quorumlock/quorumlock/chaos"
)

// singleWatchdog extends the lease every third of it, like the popular libraries ("Distributed locks with Redis", "Making the algorithm
// more reliable: Extending the lock"). While the client is paused, so is its watchdog (Kleppmann, "Protecting a resource with a lock").
// After a failed extension it tries again at the next tick, even if another client has the lock, and never signals the loss.
var singleWatchdog = chaos.Scheme{
	Name:    "single-watchdog",
	About:   "single, extended every TTL/3; its holder gets no signal when that fails",
	Masters: 1,
	Renews:  true,
	Open: func(env chaos.Env) (chaos.Locker, error) {
		return watchdog{newSingle(env), env}, nil
	},
}

// watchdog is a client whose holds extend themselves.
type watchdog struct {
	chaos.Locker
	env chaos.Env
}

func (w watchdog) Acquire(ctx context.Context, name string) (chaos.Hold, error) {
	hold, err := w.Locker.Acquire(ctx, name)
	if err != nil {
		return nil, err
	}
	h := &watchedHold{Hold: hold, env: w.env}
	h.held, h.end = context.WithCancel(context.Background())
	h.watch()
	return h, nil
}

type watchedHold struct {
	chaos.Hold
	env  chaos.Env
	held context.Context // ends with Release
	end  context.CancelFunc

	mu   sync.Mutex
	stop func() bool // the next tick
}

// watch schedules the next tick, unless the lock has been released.
func (h *watchedHold) watch() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.held.Err() == nil {
		h.stop = h.env.Clock.AfterFunc(h.env.TTL/3, h.tick)
	}
}

// Context returns a context that ends with the release, and not with the lease.
func (h *watchedHold) Context() context.Context { return h.held }

func (h *watchedHold) tick() {
	h.Extend(h.held) // after an error the next tick tries again
	h.watch()
}

func (h *watchedHold) Release(ctx context.Context) error {
	h.mu.Lock()
	h.end()
	h.stop()
	h.mu.Unlock()
	return h.Hold.Release(ctx)
}
