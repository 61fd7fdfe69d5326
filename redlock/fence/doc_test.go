package fence_test

import (
	"context"
	"sync"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// The deposit is that of the examples: a read and a write with the token of one lock.
func TestDepositPassesExploreWithEachGuard(t *testing.T) {
	eachGuard(t, func(t *testing.T, fresh func(testing.TB) resource) {
		var account watchedResource
		deposit := func(n int) func(context.Context, *redlocktest.Process) error {
			return func(ctx context.Context, p *redlocktest.Process) error {
				return p.Client.Do(ctx, "account", func(ctx context.Context, l *redlock.Lock) error {
					var total int
					if err := p.Step(ctx, "read", account.with(l.Token(), func(r resource) (err error) {
						total, err = r.read(l.Token())
						return err
					})); err != nil {
						return err
					}
					return p.Step(ctx, "write", account.with(l.Token(), func(r resource) error { return r.write(l.Token(), total+n) }))
				})
			}
		}
		redlocktest.Explore(t, redlocktest.Scenario{
			A: deposit(1), B: deposit(2),
			Reset: func() error { account.reset(fresh(t)); return nil },
			State: account.peek,
		})
	})
}

// A watchedResource resource remembers the largest token, with which a read changes nothing.
type watchedResource struct {
	mu       sync.Mutex
	resource resource
	seen     redlock.Token
}

func (w *watchedResource) reset(r resource) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.resource, w.seen = r, 1
}

func (w *watchedResource) with(token redlock.Token, operation func(resource) error) func(context.Context) error {
	return func(context.Context) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.seen = max(w.seen, token)
		return operation(w.resource)
	}
}

func (w *watchedResource) peek() (any, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.resource.read(w.seen)
}
