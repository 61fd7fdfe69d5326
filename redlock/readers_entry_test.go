package redlock_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A shared lock's key lists its readers as entries. Several readers of one client can share an
// entry, which the last of them releases; see readers_entry.go.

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
	assert.Equal(t, 1, m.entries(), "entries")

	mustAcquire(t, client, "lock", redlock.WithOwner("other"))
	mustAcquire(t, client, "lock", redlock.WithTTL(time.Hour))
	assert.Equal(t, 3, m.entries(), "entries with other options")
}

// Three readers share one entry. One releases in time, one lets its lease expire, and the last keeps extending.
// The expired reader must get ErrExpired even though the entry is still on the masters.
func TestReleaseReportsEachReadersOwnLease(t *testing.T) {
	traced := 0
	trace := &redlock.Trace{Released: func(string, time.Duration, error) { traced++ }}
	m, client := clientInMemory(t, redlock.WithShared(), redlock.WithTrace(trace))
	early := mustAcquire(t, client, "lock")
	late := mustAcquire(t, client, "lock")
	last := mustAcquire(t, client, "lock", redlock.WithAutoExtend(time.Hour))

	mustRelease(t, early)
	requireOnlyError(t, early.Release(t.Context()), redlock.ErrReleased)

	m.clock.Advance(defaultLease)
	requireOnlyError(t, late.Release(t.Context()), redlock.ErrExpired)
	assert.Equal(t, 1, m.entries(), "entries before the last release")

	mustRelease(t, last)
	assert.Zero(t, m.entries(), "entries on the master")
	assert.Zero(t, client.Entries(), "entries in the client")
	assert.Equal(t, 3, traced, "traced releases")
}

func TestAbandonedReaderEntryExpiresWithItsTTL(t *testing.T) {
	panics := redlock.WithTrace(&redlock.Trace{RoundStarted: func(redlock.Op, string) { panic(errCaller) }})
	tests := map[string]func(*testing.T, *redlock.Client){
		"it never releases": func(t *testing.T, client *redlock.Client) {
			mustAcquire(t, client, "lock")
		},
		"its attempt panics": func(t *testing.T, client *redlock.Client) {
			assert.Panics(t, func() { mustAcquire(t, client, "lock", panics) })
		},
	}
	for name, abandon := range tests {
		t.Run(name, func(t *testing.T) {
			m, client := clientInMemory(t, redlock.WithShared())
			abandon(t, client)

			// A second reader joins the entry and leaves, which must not prolong it.
			m.clock.Advance(redlock.DefaultTTL / 2)
			mustRelease(t, mustAcquire(t, client, "lock"))
			m.clock.Advance(redlock.DefaultTTL / 2)

			assert.Zero(t, m.entries(), "entries on the master")
			assert.Zero(t, client.Entries(), "entries in the client")
		})
	}
}

// Once an entry has vanished from the masters, a writer may have held the lock. If the next reader recreated the
// same entry, the first reader's Extend would succeed and hide that.
func TestAcquireDoesNotRestoreTheLostEntryOfAnotherReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithShared())
		first := mustAcquire(t, client, "lock")
		for _, master := range m.masters {
			master.Expire("lock", master.Holders("lock"))
		}

		next := acquireAsync(t.Context(), client.TryAcquire, "lock")
		m.advanceUntil(t, "the next reader has an answer", time.Millisecond, func() bool { return len(next) > 0 })
		awaitGrant(t, next)

		requireOnlyError(t, first.Extend(t.Context()), redlock.ErrExpired)
	})
}

// The first reader's acquire request is delayed until the last reader has released their entry, so it recreates
// the entry on two masters. The client must repeat the release there.
func TestReleaseOfAnEntryIsRepeatedForItsEarlierReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithShared())
		m.setFault(failOn(errRequestLost, 0, 4))
		first := mustAcquire(t, client, "lock")
		late := m.last(transport.OpAcquire)
		m.setFault(nil)
		last := mustAcquire(t, client, "lock")
		mustRelease(t, first)
		mustRelease(t, last)
		m.advanceInSteps(t, 3*time.Second) // the first retries find nothing

		late.TTL = 1000 * time.Hour // so only a release removes it
		m.deliver(late, 0, 4)

		m.assertKeyCount(t, "lock", 2)
		m.advanceUntil(t, "the entry is gone", time.Millisecond, func() bool { return m.held("lock") == 0 })
	})
}

// Neither the rollback of the failed reader nor a retry of that rollback may remove the entry.
func TestFailedReaderKeepsTheEntryOfAnotherReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithShared())
		mustAcquire(t, client, "lock")
		m.setFault(onlyForOp(transport.OpAcquire, failOn(errReplyLost, 0, 1, 2)))

		mustFailToAcquire(t, client, "lock", redlock.ErrNoQuorum)
		m.advanceInSteps(t, 3*time.Second)

		m.assertKeyCount(t, "lock", 5)
		assert.Equal(t, 1, client.Entries(), "entries that the next reader can join")
	})
}

// The first reader extends its lease once, and never releases it. A second reader has renewed their
// entry since, so a waiter needs a release that wakes it.
func TestExpiryOfTheLastReaderReleasesTheEntry(t *testing.T) {
	const halfTTL = redlock.DefaultTTL / 2
	m, client := clientInMemory(t, redlock.WithShared())
	abandoned := mustAcquire(t, client, "lock")
	m.clock.Advance(halfTTL)
	require.NoError(t, abandoned.Extend(t.Context()))
	m.clock.Advance(halfTTL)
	mustRelease(t, mustAcquire(t, client, "lock"))

	m.clock.Advance(halfTTL)

	releases := m.requests(transport.OpRelease)
	require.Len(t, releases, 1)
	assert.True(t, releases[0].Wake, "whether the release wakes a waiter")
}

// While the wall clock is ahead, the reader's timer gives up its entry. The corrected clock must not
// make its lock valid again.
func TestReaderStaysExpiredIfTheWallClockJumpsForwardAndBack(t *testing.T) {
	jump := func(m *memoryMasters) {
		m.clock.StepWall(time.Hour)
		m.clock.StepWall(-time.Hour)
	}
	t.Run("after its grant", func(t *testing.T) {
		m, l := lockInMemory(t, redlock.WithShared())

		jump(m)

		requireOnlyError(t, l.Err(), redlock.ErrExpired)
	})
	t.Run("during its attempt", func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithShared())
		m.before = beforeOp(transport.OpAcquire, func() { jump(m) })

		mustFailToAcquire(t, client, "lock", redlock.ErrExpired)
	})
}

func TestReleaseKeepsTheEntryForAReaderThatHasOutlivedItsFirstLease(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithShared(), redlock.WithAutoExtend(time.Hour))
	first, second := mustAcquire(t, client, "lock"), mustAcquire(t, client, "lock")
	m.clock.Advance(2 * redlock.DefaultTTL)

	mustRelease(t, first)

	requireHeld(t, m, second)
}

// The masters have lost the first reader's entry, and a late copy of its request has recreated it with a
// new token.
func TestReaderTakesANewEntryIfTheOldOneHasAnotherToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithShared())
		first := mustAcquire(t, client, "lock")
		m.deleteOnAll("lock")
		m.putOnAll(transport.CounterKey("lock"), highCounter)
		m.deliver(m.last(transport.OpAcquire), 0, 1, 2, 3, 4)

		_, err := m.timeTryAcquire(t, client)

		require.NoError(t, err)
		assert.Equal(t, 2, m.entries(), "entries on the master")
		mustRelease(t, first)
		assert.Equal(t, 1, client.Entries(), "entries that the next reader can join")
	})
}

func TestRefusedReaderWakesAWaiterOnlyIfItHadAKey(t *testing.T) {
	for _, writersMasters := range [][]int{{0, 1, 2, 3, 4}, {2, 3, 4}} {
		m, client := clientInMemory(t, redlock.WithShared())
		m.put("lock", "writer", writersMasters...)

		mustFailToAcquire(t, client, "lock", redlock.ErrHeld)

		assert.Equal(t, len(writersMasters) < 5, m.last(transport.OpRelease).Wake, "with a writer on %v", writersMasters)
	}
}
