package redlock_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// An unsettingMaster has a bug: while broken is true, it settles each batch without running it or
// setting its replies.
type unsettingMaster struct {
	*fake.Master
	broken *atomic.Bool
}

func (m unsettingMaster) Serve(q transport.Queue) {
	if !m.broken.Load() {
		m.Master.Serve(q)
		return
	}
	for batch, _ := q.Take(); batch != nil; batch, _ = q.Take() {
		q.Settle()
	}
}

// withUnsettingMasters runs test in virtual time, with a client of three masters that work until the
// test sets broken.
func withUnsettingMasters(t *testing.T, test func(t *testing.T, client *redlock.Client, broken *atomic.Bool)) {
	synctest.Test(t, func(t *testing.T) {
		broken := new(atomic.Bool)
		var masters []transport.Master
		for i := range 3 {
			masters = append(masters, unsettingMaster{fake.New(i, new(sync.Mutex), time.Now), broken})
		}
		client, err := inject.NewOver(masters, redlock.WithClock(clock.Runtime()))
		require.NoError(t, err)
		defer client.Close()
		test(t, client, broken)
	})
}

const unsetReplyText = "no reply was recorded"

func TestAcquireFailsIfTheMastersSetNoReply(t *testing.T) {
	withUnsettingMasters(t, func(t *testing.T, client *redlock.Client, broken *atomic.Bool) {
		broken.Store(true)

		_, err := client.TryAcquire(t.Context(), "lock")

		assert.ErrorIs(t, err, redlock.ErrNoQuorum)
		assert.ErrorContains(t, err, unsetReplyText)
	})
}

func TestExtendFailsIfTheMastersSetNoReply(t *testing.T) {
	withUnsettingMasters(t, func(t *testing.T, client *redlock.Client, broken *atomic.Bool) {
		lock, err := client.TryAcquire(t.Context(), "lock")
		require.NoError(t, err)
		until := lock.Until()
		time.Sleep(time.Second)
		broken.Store(true)

		err = lock.Extend(t.Context())

		assert.ErrorIs(t, err, redlock.ErrNoQuorum)
		assert.ErrorContains(t, err, unsetReplyText)
		assert.WithinDuration(t, until, lock.Until(), 0)
	})
}

func TestReleaseIsRetriedUntilTheMastersSetAReply(t *testing.T) {
	withUnsettingMasters(t, func(t *testing.T, client *redlock.Client, broken *atomic.Bool) {
		var cleanedUp atomic.Int32
		trace := &redlock.Trace{CleanedUp: func(string, int) { cleanedUp.Add(1) }}
		lock, err := client.TryAcquire(t.Context(), "lock", redlock.WithTTL(time.Hour), redlock.WithTrace(trace))
		require.NoError(t, err)
		broken.Store(true)

		err = lock.Release(t.Context())

		assert.ErrorIs(t, err, redlock.ErrNoQuorum)
		assert.ErrorContains(t, err, unsetReplyText)

		time.Sleep(time.Minute)
		assert.Zero(t, cleanedUp.Load(), "retries that were confirmed without a reply")

		broken.Store(false)
		time.Sleep(time.Minute)
		assert.Equal(t, int32(3), cleanedUp.Load(), "retries that were confirmed by a reply")
	})
}

func TestStatusIsUnknownIfTheMastersSetNoReply(t *testing.T) {
	withUnsettingMasters(t, func(t *testing.T, client *redlock.Client, broken *atomic.Bool) {
		broken.Store(true)

		status, err := client.Status(t.Context(), "lock")

		assert.Equal(t, redlock.StateUnknown, status.State)
		assert.ErrorContains(t, err, unsetReplyText)
	})
}
