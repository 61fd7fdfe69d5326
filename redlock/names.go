package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
)

// Names lets callers release locks by name, for implementing interfaces of the form Lock(name) and
// Unlock(name). Create one with [Client.Names]. It is safe for concurrent use.
//
// Such an interface cannot express which acquisition an Unlock refers to. Suppose one caller has
// lost its lock, and a second caller in the same process now holds it. The first caller's Unlock
// must not release the second caller's lock. Each Unlock therefore releases the oldest lock with
// that name, so that a lock is never released before its own Unlock or a later one.
//
// This has two consequences for callers:
//
//   - Call Unlock once for each successful Lock, even if the lock was lost.
//   - If the second caller unlocks first, its lock stays held until the first caller unlocks or the
//     lease expires. To avoid this, give each caller its own Names, or release the lock returned by
//     Lock directly.
type Names struct {
	client *Client

	// opts is applied to every lock.
	opts []Option

	// mu guards locks.
	mu sync.Mutex

	// locks maps each name to the locks returned by Lock and not yet released by Unlock.
	locks map[string][]*Lock
}

// Names returns an empty [Names] that acquires each lock with the given options. An interface with
// only Lock and Unlock cannot extend a lock, so pass [WithAutoExtend].
func (c *Client) Names(opts ...Option) *Names {
	return &Names{client: c, opts: slices.Clone(opts), locks: map[string][]*Lock{}}
}

// Lock acquires the named lock like [Client.Acquire]. The result gives the caller access to the
// lock's context and token.
func (n *Names) Lock(ctx context.Context, name string) (*Lock, error) {
	if s, err := n.client.settingsFor(ctx, name, n.opts); err == nil && !s.exclusive() {
		return nil, invalid("lock %q: Unlock cannot tell several holders apart; use Acquire for slots and shared locks", name)
	}
	l, err := n.client.Acquire(ctx, name, n.opts...)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	// Store l.Name(), which is a copy of name; see "Strings and slices" in overview.go.
	n.locks[l.Name()] = append(n.locks[name], l)
	return l, nil
}

// Unlock releases the oldest lock with the given name and returns the result of [Lock.Release]. Do
// not call it again after an error; the client retries the release itself. If there is no such
// lock, the error matches [ErrReleased].
func (n *Names) Unlock(ctx context.Context, name string) error {
	if ctx == nil {
		return invalid("the context is nil")
	}
	l, later := n.takeOldest(name)
	if l == nil {
		return fmt.Errorf("redlock: unlock %q: %w, or never acquired", name, ErrReleased)
	}
	err := l.Release(ctx)
	if later > 0 && (errors.Is(err, ErrLost) || errors.Is(err, ErrExpired)) {
		return earlierLockError{l.Name(), err}
	}
	return err
}

// An earlierLockError rewords a release error that would otherwise blame another client for a later
// lock acquired through the same [Names].
type earlierLockError struct {
	name  string
	cause error
}

func (e earlierLockError) Unwrap() error { return e.cause }

func (e earlierLockError) Error() string {
	return fmt.Sprintf("redlock: unlock %q: this call was matched to an earlier Lock, whose lease ran out or was lost without an Unlock; "+
		"the latest lock stays held until every Lock has a matching Unlock, so look for a caller that unlocks late or not at all", e.name)
}

// takeOldest removes the oldest lock with the given name and returns it, or nil if there is none,
// along with the number of later locks. It orders locks by token rather than by insertion, because
// a caller may be paused between acquiring its lock and recording it.
func (n *Names) takeOldest(name string) (_ *Lock, later int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	locks := n.locks[name]
	if len(locks) == 0 {
		return nil, 0
	}
	l := slices.MinFunc(locks, func(a, b *Lock) int { return cmp.Compare(a.Token(), b.Token()) })
	if len(locks) == 1 {
		delete(n.locks, name)
	} else {
		n.locks[l.Name()] = slices.DeleteFunc(locks, func(other *Lock) bool { return other == l })
	}
	return l, len(locks) - 1
}
