package fence_test

import (
	"context"
	"sync"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// The examples implement a deposit as a read and a write with the same token. Explore fails this test
// if any fault can make two such deposits lose an update.
func TestDepositPassesExploreWithEachGuard(t *testing.T) {
	eachGuard(t, func(t *testing.T, newResource func(testing.TB) resource) {
		var account watchedResource

		redlocktest.Explore(t, redlocktest.Scenario{
			A: account.deposit(1),
			B: account.deposit(2),
			Reset: func() error {
				account.reset(newResource(t))
				return nil
			},
			State: account.peek,
		})
	})
}

// A watchedResource remembers the largest token used, so that peek can read without affecting the guard.
type watchedResource struct {
	mu       sync.Mutex
	resource resource
	seen     redlock.Token
}

// deposit returns a job that acquires the lock and adds n to the value, in a read step and a write step.
func (w *watchedResource) deposit(n int) func(context.Context, *redlocktest.Process) error {
	return func(ctx context.Context, p *redlocktest.Process) error {
		return p.Client.Do(ctx, "account", func(ctx context.Context, l *redlock.Lock) error {
			var total int
			read := w.step(l.Token(), func(r resource) (err error) {
				total, err = r.read(context.Background(), l.Token())
				return err
			})
			if err := p.Step(ctx, "read", read); err != nil {
				return err
			}

			write := w.step(l.Token(), func(r resource) error { return r.write(context.Background(), l.Token(), total+n) })
			return p.Step(ctx, "write", write)
		})
	}
}

// reset replaces the resource with an unused one.
func (w *watchedResource) reset(r resource) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.resource = r
	w.seen = 1 // the smallest valid token
}

// step returns a step that records token and runs operation.
func (w *watchedResource) step(token redlock.Token, operation func(resource) error) func(context.Context) error {
	return func(context.Context) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.seen = max(w.seen, token)
		return operation(w.resource)
	}
}

// peek returns the current value, without raising the token that the guard has seen.
func (w *watchedResource) peek() (any, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.resource.read(context.Background(), w.seen)
}
