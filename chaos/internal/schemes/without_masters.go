package schemes

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// noLock grants every attempt. It shows what corruption occurs without a lock, and which guards
// work without one.
var noLock = chaos.Scheme{
	Name:    "no-lock",
	About:   "no lock: every client enters immediately",
	Masters: 1,
	Open:    func(chaos.Env) (chaos.Locker, error) { return unlocked{}, nil },
}

// unlocked implements both chaos.Locker and chaos.Hold.
type unlocked struct{}

func (unlocked) Acquire(context.Context, string) (chaos.Hold, error) { return unlocked{}, nil }
func (unlocked) Token() redlock.Token                                { return 0 }
func (unlocked) Remaining() time.Duration                            { return forever }
func (unlocked) Extend(context.Context) error                        { return nil }
func (unlocked) Release(context.Context) error                       { return nil }

// localMutex provides mutual exclusion within a process, but not between processes (Kleppmann,
// "Protecting a resource with a lock": a distributed lock is not like a mutex in a multi-threaded
// application).
var localMutex = chaos.Scheme{
	Name:    "local-mutex",
	About:   "a mutex inside each process, which other processes do not see",
	Masters: 1,
	Open:    func(chaos.Env) (chaos.Locker, error) { return new(localClient), nil },
}

type localClient struct {
	held sync.Map // maps lock names to *localHold
}

func (c *localClient) Acquire(_ context.Context, name string) (chaos.Hold, error) {
	h := &localHold{client: c, name: name}
	if _, taken := c.held.LoadOrStore(name, h); taken {
		return nil, fmt.Errorf("acquire %q: %w in this process", name, redlock.ErrHeld)
	}
	return h, nil
}

type localHold struct {
	unlocked
	client *localClient
	name   string
}

func (h *localHold) Release(context.Context) error {
	if !h.client.held.CompareAndDelete(h.name, h) {
		return fmt.Errorf("release %q: %w", h.name, redlock.ErrReleased)
	}
	return nil
}
