// Package redlocktest provides locks for tests, without Redis. It runs the real client on five masters in memory.
//
//	locks := redlocktest.New(t)
//	service := NewService(locks.Client)
//	locks.Steal("lock:invoice:4711") // another process has this lock now
//
// Each method takes effect before it returns, so a test does not need to sleep. Leases also end by themselves: in real time, or in the
// time of a [testing/synctest] bubble if New is called inside it. In a bubble, call synctest.Wait after Expire, to wait until the next
// waiter has the lock. If you expect Extend to fail, call time.Sleep first: while the lease still has its full length, Extend succeeds
// without asking the masters.
//
// Those methods end the holder's context, so the code under test sends nothing more. They cannot show whether a resource refuses a request
// that is already on its way. [Explore] does that: it finds a missing or misplaced guard in your own code.
//
// The masters are not Redis servers. So Check returns an error that matches redlock.ErrInvalid, and strict mode is not supported.
// [redlock.Client.Start] and the Redis guard of package fence need real servers too.
package redlocktest

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/testhook"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Masters is the number of masters. Their indexes begin at 0.
const Masters = 5

// Locks is a client together with its masters. It is safe for concurrent use, even inside the function that Do runs.
type Locks struct {
	*redlock.Client // for the code under test

	t       testing.TB
	options []redlock.Option
	masters [Masters]*fake.Master
	clock   clock.Clock

	mu      sync.Mutex // guards the masters too
	clients []testhook.Leases
}

// New returns a client on new masters, and closes it when the test ends. An invalid option fails the test. With [redlock.WithClock], the
// masters use that clock too.
func New(t testing.TB, opts ...redlock.Option) *Locks {
	t.Helper()
	l := &Locks{t: t, options: append([]redlock.Option{redlock.WithClock(clock.Runtime())}, opts...)}
	for i := range l.masters {
		l.masters[i] = fake.New(i, &l.mu, func() time.Time { return l.clock.Now().Wall })
	}
	l.Client = l.NewClient()
	return l
}

// NewClient returns the client of another process, and closes it when the test ends. It has the options of [New], followed by opts.
func (l *Locks) NewClient(opts ...redlock.Option) *redlock.Client {
	l.t.Helper()
	client := l.connect(func(m *fake.Master) transport.Master { return m }, opts...)
	l.t.Cleanup(func() { client.Close() })
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clients = append(l.clients, testhook.Watch(client))
	return client
}

// connect returns a client that the caller must close.
func (l *Locks) connect(wrap func(*fake.Master) transport.Master, opts ...redlock.Option) *redlock.Client {
	l.t.Helper()
	var masters []transport.Master
	for _, m := range l.masters {
		masters = append(masters, wrap(m))
	}
	client, err := redlock.NewOver(masters, slices.Concat(l.options, opts)...)
	if err != nil {
		l.t.Fatalf("redlocktest: %v", err)
	}
	if l.clock == nil { // the masters use the clock of the first client
		l.clock = testhook.Clock(client)
	}
	testhook.SetTime(client, l.clock.Now().Wall)
	return client
}

// Expire ends the lease of a lock, even if it is extended automatically. The holder's context ends with [redlock.ErrExpired], and the next
// waiter gets the lock. With slots or readers, this applies to all holders. Expire does nothing to a free lock.
//
// If a holder's call to acquire has not returned yet, it may notice the loss only when it extends or releases the lock.
func (l *Locks) Expire(name string) {
	name = strings.Clone(name)
	l.endLease(name, redlock.ErrExpired, func() {
		for _, m := range l.masters {
			m.Expire(name)
		}
	})
}

// Steal gives a lock to another process, ahead of all waiters, and returns that process's token. The process keeps the lock until
// [Locks.Expire]. If the lock had a holder, its context ends as with Expire, but with [redlock.ErrLost].
//
// The process is a writer, and takes all slots. To take one slot, or to read, use a client from [Locks.NewClient].
func (l *Locks) Steal(name string) (token redlock.Token) {
	name = strings.Clone(name)
	l.endLease(name, redlock.ErrLost, func() {
		for _, m := range l.masters {
			token = max(token, m.NextToken(name))
		}
		for _, m := range l.masters {
			m.Steal(name, token)
		}
	})
	return token
}

// Held reports whether the lock has a holder, see [Locks.Holders].
func (l *Locks) Held(name string) bool { return l.Holders(name) > 0 }

// Holders returns for how many holders a majority of the masters keeps the lock, or one of its slots. Stopped masters count.
func (l *Locks) Holders(name string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	votes := map[fake.Holder]int{}
	for _, m := range l.masters {
		for _, h := range m.Holders(name) {
			votes[h]++
			if votes[h] == quorum.Majority(Masters) {
				n += l.holdersWith(name, h.Value)
			}
		}
	}
	return n
}

// holdersWith returns for how many holders the masters keep a value. The caller holds mu.
func (l *Locks) holdersWith(name, value string) (n int) {
	for _, leases := range l.clients {
		n += leases.Count(name, value)
	}
	return max(n, 1)
}

// Stop stops the masters with these indexes, or all if none is given. With three stopped masters, requests fail with
// [redlock.ErrNoQuorum]. A lock stays valid until its lease ends.
func (l *Locks) Stop(masters ...int) {
	l.t.Helper()
	l.each(masters, (*fake.Master).Stop)
}

// Start starts the masters with these indexes again, or all if none is given. They have kept their data.
func (l *Locks) Start(masters ...int) {
	l.t.Helper()
	l.each(masters, (*fake.Master).Start)
}

func (l *Locks) each(indexes []int, change func(*fake.Master)) {
	l.t.Helper()
	for _, i := range indexes {
		if i < 0 || i >= Masters {
			l.t.Fatalf("redlocktest: master %d is not between 0 and %d", i, Masters-1)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, m := range l.masters {
		if len(indexes) == 0 || slices.Contains(indexes, i) {
			change(m)
		}
	}
}

// endLease ends the holder's lease before it changes the keys, so that the next holder does not overlap with it.
func (l *Locks) endLease(name string, kind error, changeKeys func()) {
	l.mu.Lock()
	for _, leases := range l.clients {
		announce := leases.End(name, kind)
		defer announce() // without the mutex, because a trace may use the locks
	}
	changeKeys()
	l.mu.Unlock()
}
