package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
)

// Names lets callers release their locks by name. Use it to implement an interface of the form
// Lock(name) and Unlock(name). Create it with [Client.Names]. It is safe for concurrent use.
//
// Such an interface does not say which lock an Unlock is for. Suppose that a caller has lost its
// lock, and another caller of the same process has the lock now. Then the Unlock of the first one
// must not release the lock of the second one. So each Unlock ends the oldest lock of its name, and
// a lock is never released before its own Unlock or a later one.
//
// Two rules follow for the callers:
//
//   - Call Unlock once for each successful Lock, even if the lock was lost.
//   - If the second caller unlocks first, its lock stays held until the first one unlocks, or until
//     the lease ends. To avoid this, give each caller its own Names, or release the lock that Lock
//     returns.
type Names struct {
	// client acquires the locks.
	client *Client

	// opts are the options of each lock.
	opts []Option

	// mu guards locks.
	mu sync.Mutex

	// locks has, for each name, the locks that Lock has returned and Unlock has not released yet.
	locks map[string][]*Lock
}

// Names returns an empty [Names] that acquires each lock with the given options. An interface with
// only Lock and Unlock cannot extend a lock, so pass [WithAutoExtend].
func (c *Client) Names(opts ...Option) *Names {
	return &Names{client: c, opts: slices.Clone(opts), locks: map[string][]*Lock{}}
}

// Lock waits for a lock as [Client.Acquire] does. The caller can use the returned lock for its
// context and its token.
func (n *Names) Lock(ctx context.Context, name string) (*Lock, error) {
	if s, err := n.client.settingsFor(ctx, name, n.opts); err == nil && !s.exclusive() {
		return nil, invalid("lock %q: Unlock could not tell several holders apart; use Acquire for slots and shared locks", name)
	}
	l, err := n.client.Acquire(ctx, name, n.opts...)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.locks[l.Name()] = append(n.locks[name], l)
	return l, nil
}

// Unlock releases the oldest lock of this name, and returns the error of [Lock.Release]. Do not
// call it again after an error, because the client repeats the release. If the name has no lock,
// the error matches ErrReleased.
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

// An earlierLockError replaces the text of a release that would blame another client for a later lock
// of the same [Names].
type earlierLockError struct {
	name  string
	cause error
}

func (e earlierLockError) Unwrap() error { return e.cause }

func (e earlierLockError) Error() string {
	return fmt.Sprintf("redlock: unlock %q: this call counts for an earlier Lock, whose lease ended without an Unlock; "+
		"the latest lock stays until each Lock has had its Unlock, so look for a caller that is late or has missed one", e.name)
}

// takeOldest removes and returns the oldest lock of this name, or nil, and counts the later ones.
// It compares the tokens, and not the order in which Lock has stored the locks, because a caller may
// be paused between its grant and the end of Lock.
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
