package schemes

import (
	"context"
	"sync"

	"github.com/quorumlock/quorumlock/chaos"
)

// singleWatchdog extends the lease every TTL/3, as popular libraries do ("Distributed locks with
// Redis", "Making the algorithm more reliable: Extending the lock"). Pausing the client also pauses
// its watchdog (Kleppmann, "Protecting a resource with a lock"). It retries a failed extension on
// the next tick, even if another client holds the lock, and never signals the loss.
var singleWatchdog = chaos.Scheme{
	Name:    "single-watchdog",
	About:   "single, extended every TTL/3; the holder is not notified if an extension fails",
	Masters: 1,
	Renews:  true,
	Open: func(env chaos.Env) (chaos.Locker, error) {
		return watchdog{newSingle(env), env}, nil
	},
}

// A watchdog is a Locker whose locks are extended automatically.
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
	h.held, h.cancel = context.WithCancel(context.Background())
	h.watch()
	return h, nil
}

type watchedHold struct {
	chaos.Hold
	env    chaos.Env
	held   context.Context // canceled by Release
	cancel context.CancelFunc

	mu   sync.Mutex
	stop func() bool // cancels the next tick
}

// watch schedules the next tick, unless the lock has been released.
func (h *watchedHold) watch() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.held.Err() == nil {
		h.stop = h.env.Clock.AfterFunc(h.env.TTL/3, h.tick)
	}
}

// Context returns a context that is canceled on release, but not when the lease expires.
func (h *watchedHold) Context() context.Context { return h.held }

func (h *watchedHold) tick() {
	h.Extend(h.held) // on error, the next tick retries
	h.watch()
}

func (h *watchedHold) Release(ctx context.Context) error {
	h.mu.Lock()
	h.cancel()
	h.stop()
	h.mu.Unlock()
	return h.Hold.Release(ctx)
}
