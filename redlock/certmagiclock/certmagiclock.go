// Package certmagiclock lets one machine at a time obtain or renew a certificate with CertMagic.
// Wrap the storage that your machines share. locks is the client that [redlock.Connect] returns:
//
//	certmagic.Default.Storage = certmagiclock.New(&certmagic.FileStorage{Path: "/shared/certificates"}, locks)
//
// If you have your own [certmagic.Config], set its field Storage instead. If the masters fail, the package
// logs the fault to slog.Default, and works again when they are back.
//
// If a machine is paused for longer than the TTL while it obtains a certificate, another machine obtains
// one too. Both certificates count toward the rate limits of your certificate authority. The paused machine
// later overwrites the stored certificate, which can leave a private key that does not match it. In that
// case, delete the site's folder from the storage, so that CertMagic obtains a new certificate.
package certmagiclock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/quorumlock/quorumlock/redlock"
)

// New returns a storage that keeps its data in another one, and has the locks of a client. The client extends each lock until its Unlock, so a
// lock ends within a TTL if its process dies. The options apply to each lock.
//
// The result looks like data to fmt, log/slog, encoding/json and zap. So a password that data hides stays out of CertMagic's log. The result
// has the methods String, MarshalLogObject, MarshalLogArray and Close only if data has them.
func New(data certmagic.Storage, locks *redlock.Client, opts ...redlock.Option) certmagic.Storage {
	opts = append([]redlock.Option{redlock.WithAutoExtend(redlock.NoLimit)}, opts...)
	return withOptionalMethods(&storage{Storage: data, locks: locks, opts: opts, held: map[string][]*redlock.Lock{}})
}

type storage struct {
	certmagic.Storage // without its locks
	locks             *redlock.Client
	opts              []redlock.Option

	mu   sync.Mutex
	held map[string][]*redlock.Lock // without an Unlock yet, the oldest first: all but the last one were lost
}

var (
	_ certmagic.TryLocker        = (*storage)(nil)
	_ certmagic.LockLeaseRenewer = (*storage)(nil)
)

func (s *storage) Lock(ctx context.Context, name string) error {
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	go s.reportFaults(waiting, strings.Clone(name))
	return s.acquire(ctx, name, s.opts)
}

// reportFaults logs once a minute if the masters are the reason for a long wait. CertMagic would wait in silence.
func (s *storage) reportFaults(ctx context.Context, name string) {
	for pause := 5 * time.Second; ; pause = time.Minute {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		if _, err := s.locks.Check(ctx); ctx.Err() == nil && errors.As(err, new(*redlock.QuorumError)) {
			slog.Warn("certmagiclock: a lock waits for the masters", "name", name, "error", err)
		}
	}
}

// TryLock returns false if another process has the lock.
func (s *storage) TryLock(ctx context.Context, name string) (bool, error) {
	err := s.acquire(ctx, name, append(slices.Clip(s.opts), redlock.WithMaxWait(0)))
	if errors.Is(err, redlock.ErrHeld) {
		return false, nil
	}
	return err == nil, err
}

func (s *storage) acquire(ctx context.Context, name string, opts []redlock.Option) error {
	l, err := s.locks.Acquire(ctx, name, append(slices.Clip(opts), redlock.WithExclusive())...)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held[l.Name()] = append(s.held[name], l)
	return nil
}

// Unlock releases the oldest lock of this name. If its caller has lost it, another caller of this process may have a newer one.
func (s *storage) Unlock(ctx context.Context, name string) error {
	for l := s.oldest(name); l != nil; l = s.oldest(name) {
		if s.remove(name, l) {
			return l.Release(ctx)
		}
	}
	return fmt.Errorf("certmagiclock: %q is not locked", name)
}

// RenewLockLease acquires the lock again if it was lost. CertMagic then looks again whether another machine has obtained the certificate.
func (s *storage) RenewLockLease(ctx context.Context, name string, _ time.Duration) error {
	l := s.oldest(name)
	if l == nil {
		return s.Lock(ctx, name)
	}
	if err := l.Extend(ctx); err == nil || l.Err() == nil { // after an error, the old lease may continue
		return err
	}
	// The lost lock goes first. Otherwise the Unlock of another caller of this process would take it, and keep the lock that this call waits for.
	if !s.remove(name, l) {
		return s.RenewLockLease(ctx, name, 0) // another caller was faster
	}
	err := s.Lock(ctx, name)
	if err != nil { // the caller's Unlock must not take the lock of another caller
		s.mu.Lock()
		defer s.mu.Unlock()
		s.held[l.Name()] = slices.Insert(s.held[name], 0, l)
	}
	return err
}

// oldest returns the oldest lock of a name, or nil.
func (s *storage) oldest(name string) *redlock.Lock {
	s.mu.Lock()
	defer s.mu.Unlock()
	if held := s.held[name]; len(held) > 0 {
		return held[0]
	}
	return nil
}

// remove removes a lock if it is still the oldest one of its name, and reports whether it was.
func (s *storage) remove(name string, l *redlock.Lock) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	held := s.held[name]
	if len(held) == 0 || held[0] != l {
		return false
	}
	s.held[l.Name()] = held[1:]
	if len(held) == 1 {
		delete(s.held, name)
	}
	return true
}
