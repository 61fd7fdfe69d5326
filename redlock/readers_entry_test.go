package redlock_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// entries returns how many entries the first master has for "lock".
func (m *memoryMasters) entries() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.masters[0].Holders("lock"))
}

func TestReadersShareAnEntryOnlyWithTheSameOwnerAndTTL(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithShared())
	mustAcquire(t, client, "lock")
	mustAcquire(t, client, "lock", redlock.WithAutoExtend(time.Hour))
	mustEqual(t, "entries", m.entries(), 1)
	mustAcquire(t, client, "lock", redlock.WithOwner("other"))
	mustAcquire(t, client, "lock", redlock.WithTTL(time.Hour))
	mustEqual(t, "entries with other options", m.entries(), 3)
}

func TestReleaseReportsEachReadersOwnLease(t *testing.T) {
	traced := 0
	trace := &redlock.Trace{Released: func(string, time.Duration, error) { traced++ }}
	m, client := clientInMemory(t, redlock.WithShared(), redlock.WithTrace(trace))
	early, late, last := mustAcquire(t, client, "lock"), mustAcquire(t, client, "lock"), mustAcquire(t, client, "lock", redlock.WithAutoExtend(time.Hour))
	mustRelease(t, early)
	requireOnlyError(t, early.Release(t.Context()), redlock.ErrReleased)
	m.clock.Advance(lease)
	requireOnlyError(t, late.Release(t.Context()), redlock.ErrExpired)
	mustEqual(t, "entries before the last release", m.entries(), 1)
	mustRelease(t, last)
	mustEqual(t, "entries", m.entries()+client.Entries(), 0)
	mustEqual(t, "traced releases", traced, 3)
}

func TestEntryEndsWithTheTTLOfAReaderThatIsGone(t *testing.T) {
	panics := redlock.WithTrace(&redlock.Trace{RoundStarted: func(redlock.Op, string) { panic(errOwn) }})
	for name, opts := range map[string][]redlock.Option{"it never releases": nil, "its attempt panics": {panics}} {
		t.Run(name, func(t *testing.T) {
			m, client := clientInMemory(t, redlock.WithShared())
			func() {
				defer func() { mustEqual(t, "panic", recover() != nil, opts != nil) }()
				mustAcquire(t, client, "lock", opts...)
			}()
			m.clock.Advance(redlock.DefaultTTL / 2)
			mustRelease(t, mustAcquire(t, client, "lock"))
			m.clock.Advance(redlock.DefaultTTL / 2)
			mustEqual(t, "entries", m.entries()+client.Entries(), 0)
		})
	}
}

func TestAcquireDoesNotRestoreTheLostEntryOfAnotherReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithShared())
		first := mustAcquire(t, client, "lock")
		for _, master := range m.masters {
			master.Expire("lock")
		}
		next := acquireAsync(t.Context(), client.TryAcquire, "lock")
		m.passUntil(t, "the next reader has an answer", time.Millisecond, func() bool { return len(next) > 0 })
		awaitGrant(t, next)
		requireOnlyError(t, first.Extend(t.Context()), redlock.ErrExpired)
	})
}

// The request of the first reader may arrive after the release, which the second one sends.
func TestReleaseOfAnEntryIsRepeatedForItsEarlierReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithShared())
		var late *transport.Request
		m.fault = func(master int, r request) error {
			if master == 0 && late == nil {
				late = &r.Request
				return errRequestLost
			}
			return nil
		}
		first, last := mustAcquire(t, client, "lock"), mustAcquire(t, client, "lock")
		mustRelease(t, first)
		mustRelease(t, last)
		late.TTL = 1000 * time.Hour // so only a release removes it
		m.mu.Lock()
		m.masters[0].Run(late)
		m.mu.Unlock()
		mustEqual(t, "entries after the late request", m.entries(), 1)
		m.passUntil(t, "the entry is gone", time.Millisecond, func() bool { return m.entries() == 0 })
	})
}
