package redlocktest_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// onEachKind runs a test in virtual time, with the option for each kind of holder. There are
// five masters, and the owner of all locks is "web".
func onEachKind(t *testing.T, test func(t *testing.T, locks *redlocktest.Locks, kind redlock.Option)) {
	holderKinds := map[string]redlock.Option{
		"ordinary": redlock.WithExclusive(),
		"slot":     redlock.WithSlots(200),
		"reader":   redlock.WithShared(),
	}
	for name, kind := range holderKinds {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, redlocktest.New(t, redlock.WithOwner("web")), kind) })
		})
	}
}

// mustHoldJob acquires the lock "job" with a new client.
func mustHoldJob(t *testing.T, locks *redlocktest.Locks, opts ...redlock.Option) *redlock.Lock {
	t.Helper()
	return mustAcquire(t, locks.NewClient(), "job", opts...)
}

// holdersOf returns the holders that Status shows for the lock "job".
func holdersOf(t *testing.T, locks *redlocktest.Locks) []redlock.Holder {
	t.Helper()
	status, err := locks.Status(t.Context(), "job")
	require.NoError(t, err)
	return status.Holders
}

// The masters keep a list of readers, in which several readers of one client can share an entry.
// Status shows such an entry as one holder.
func TestRevokeAffectsExactlyTheReadersThatShareAnEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t, redlock.WithOwner("web"))
		readers := locks.NewClient(redlock.WithShared(), redlock.WithAutoExtend(time.Hour))

		first := mustAcquire(t, readers, "job")
		shown := holdersOf(t, locks)
		assert.Equal(t, "[reader web (with all readers that share its entry)]", fmt.Sprint(shown))

		// Only a reader with the same client, owner and TTL joins the first reader's entry.
		joined := mustAcquire(t, readers, "job")
		others := []*redlock.Lock{
			mustAcquire(t, readers, "job", redlock.WithOwner("batch")),
			mustAcquire(t, readers, "job", redlock.WithTTL(time.Minute)),
			mustHoldJob(t, locks, redlock.WithShared(), redlock.WithAutoExtend(time.Hour)),
		}
		require.NoError(t, first.Release(t.Context()))

		// The entry outlives the first reader, so revoking it hits a reader that Status never saw.
		require.NoError(t, locks.Revoke(t.Context(), shown))
		require.ErrorIs(t, joined.Err(), redlock.ErrLost)

		// Revoking the same entry again does not affect a later reader.
		others = append(others, mustAcquire(t, readers, "job"))
		require.NoError(t, locks.Revoke(t.Context(), shown))

		// A revoked reader could not extend its lock.
		for _, l := range others {
			require.NoError(t, l.Extend(t.Context()))
		}
	})
}

func TestStatusShowsAHolderWhileMastersAreDown(t *testing.T) {
	onEachKind(t, func(t *testing.T, locks *redlocktest.Locks, kind redlock.Option) {
		// Virtual time starts in 2000, but only tokens from 2020 on are interpreted as times.
		const year = 365 * 24 * time.Hour
		time.Sleep(24 * year)
		l := mustHoldJob(t, locks, kind)
		granted := time.Now()
		const heldFor = 3 * time.Second
		time.Sleep(heldFor)

		// With a quorum, Status knows every detail.
		locks.Stop(0, 1)
		status, err := locks.Status(t.Context(), "job")

		require.NoError(t, err)
		require.Equal(t, redlock.StateHeld, status.State, "slots: %v", status.Slots)
		assert.Error(t, status.Slots[0].Masters[0].Err, "master 0 is down")
		assert.NotRegexp(t, `[0-9a-f]{40}`, fmt.Sprintf("%#v", status), "the status must not reveal the lock's value")

		require.Len(t, status.Holders, 1, "slots: %v", status.Slots)
		holder := status.Holders[0]
		assert.Equal(t, "web", holder.Owner)
		assert.Equal(t, l.Token(), holder.Token)
		assert.Equal(t, l.Slot(), holder.Slot)
		assert.Equal(t, redlock.DefaultTTL-heldFor, holder.Left)
		assert.WithinDuration(t, granted, holder.Since, 0)
		assert.Equal(t, 3, holder.Masters, "two of the five masters are down")

		// Without a quorum, it fails, but still lists the holder.
		locks.Stop(2)
		status, err = locks.Status(t.Context(), "job")

		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		assert.Equal(t, redlock.StateUnknown, status.State, "slots: %v", status.Slots)
		assert.Len(t, status.Holders, 1, "slots: %v", status.Slots)
	})
}

// A holder notices the revocation at its next extension, after a third of its TTL. If it does not
// release the lock then, Revoke waits until the lease expires.
func TestRevokeWaitsUntilTheHolderIsGone(t *testing.T) {
	const ttl = redlock.DefaultTTL
	tests := []struct {
		name             string
		releases         bool
		wantMin, wantMax time.Duration
	}{
		{name: "the holder releases", releases: true, wantMin: ttl / 3, wantMax: ttl / 2},
		{name: "the lease expires", releases: false, wantMin: ttl, wantMax: ttl + time.Second},
	}
	onEachKind(t, func(t *testing.T, locks *redlocktest.Locks, kind redlock.Option) {
		// The cases share the masters, to show that one revocation does not affect the next.
		for _, tt := range tests {
			l := mustHoldJob(t, locks, kind, redlock.WithAutoExtend(redlock.NoLimit))
			if tt.releases {
				context.AfterFunc(l.Context(), func() { l.Release(t.Context()) })
			}

			start := time.Now()
			err := locks.Revoke(t.Context(), holdersOf(t, locks))
			took := time.Since(start)

			require.NoError(t, err, tt.name)
			assert.ErrorIs(t, l.Err(), redlock.ErrLost, tt.name)
			assert.GreaterOrEqual(t, took, tt.wantMin, tt.name)
			assert.LessOrEqual(t, took, tt.wantMax, tt.name)
			assert.False(t, locks.Held("job"), "the lock must be free after %s", tt.name)
		}
	})
}

func TestRevokeLeavesTheSuccessorAlone(t *testing.T) {
	onEachKind(t, func(t *testing.T, locks *redlocktest.Locks, kind redlock.Option) {
		first := mustHoldJob(t, locks, kind)
		seen := holdersOf(t, locks)
		require.NoError(t, first.Release(t.Context()))
		second := mustHoldJob(t, locks, kind)

		require.NoError(t, locks.Revoke(t.Context(), seen, redlock.WithMaxWait(0)))

		require.NoError(t, second.Extend(t.Context()), "the successor must still hold the lock")
	})
}

// The four masters that missed the revocation are a quorum, but the holder must still lose its lock.
func TestRevokeOnOneMasterFailsTheNextExtension(t *testing.T) {
	onEachKind(t, func(t *testing.T, locks *redlocktest.Locks, kind redlock.Option) {
		l := mustHoldJob(t, locks, kind)
		seen := holdersOf(t, locks)

		locks.Stop(1, 2, 3, 4)
		require.ErrorIs(t, locks.Revoke(t.Context(), seen), redlock.ErrNoQuorum)
		locks.Start()
		time.Sleep(time.Second)

		require.ErrorIs(t, l.Extend(t.Context()), redlock.ErrLost)
	})
}

func TestRevokeCancelsAMinimumHoldOnlyIfTheJobHasFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		atOnce := redlock.WithMaxWait(0)

		// A job that is still running keeps the lock until it releases it.
		running := mustHoldJob(t, locks, redlock.WithMinHold(time.Hour))
		require.ErrorIs(t, locks.Revoke(t.Context(), holdersOf(t, locks), atOnce), redlock.ErrHeld)
		_, err := locks.TryAcquire(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.ErrorIs(t, running.Release(t.Context()), redlock.ErrLost)

		// A job that has finished loses the rest of its minimum hold at once.
		finished := mustHoldJob(t, locks, redlock.WithMinHold(time.Hour))
		locks.Stop(1, 2, 3, 4) // one master is enough to show that the job has finished
		require.ErrorIs(t, finished.Release(t.Context()), redlock.ErrNoQuorum)
		locks.Start()
		require.NoError(t, locks.Revoke(t.Context(), holdersOf(t, locks), atOnce))
		mustHoldJob(t, locks) // the lock is free again
	})
}

func TestStatusAndRevokeRefuseBadInput(t *testing.T) {
	locks := redlocktest.New(t)

	_, err := locks.Status(t.Context(), "")
	assert.ErrorIs(t, err, redlock.ErrInvalid, "empty name")

	_, err = locks.Status(t.Context(), "job", redlock.WithMinHold(time.Second))
	assert.ErrorIs(t, err, redlock.ErrInvalid, "option that Status does not take")

	err = locks.Revoke(t.Context(), []redlock.Holder{{Owner: "web", Kind: redlock.HolderExclusive}})
	assert.ErrorIs(t, err, redlock.ErrInvalid, "holder that did not come from Status")

	err = locks.Revoke(t.Context(), nil, redlock.WithShared())
	assert.ErrorIs(t, err, redlock.ErrInvalid, "option that Revoke does not take")
}

// Masters record a holder's state in a suffix such as "(revoked)". An owner name that ends in such a
// suffix gets brackets instead.
func TestRevokeDoesNotMistakeAnOwnerNameForAState(t *testing.T) {
	tests := []struct{ name, owner, wantShown string }{
		{name: "a state at the end", owner: "web (minimum hold)", wantShown: "web [minimum hold]"},
		{name: "only a state", owner: "(minimum hold)", wantShown: "[minimum hold]"},
		{name: "a state after other parentheses", owner: "web (a) (revoked)", wantShown: "web (a) [revoked]"},
		{name: "parentheses without a state", owner: "web (a)", wantShown: "web (a)"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := redlocktest.New(t)
				mustAcquire(t, locks.Client, "job", redlock.WithOwner(tt.owner))

				holders := holdersOf(t, locks)

				require.Len(t, holders, 1)
				assert.Equal(t, tt.wantShown, holders[0].Owner)
				assert.False(t, holders[0].Finished)
				assert.False(t, holders[0].Revoked)

				// If Revoke took the holder for a finished job, it would free the lock at once.
				err := locks.Revoke(t.Context(), holders, redlock.WithMaxWait(0))
				assert.ErrorIs(t, err, redlock.ErrHeld)
			})
		})
	}
}
