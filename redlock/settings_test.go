package redlock

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/internal/transport/memory"
)

// A call without options of its own uses the client's settings, and not a copy. So a call that needs
// other settings must copy them first, or it would change all later calls. Each case takes one of the
// paths on which a call changes its settings.
func TestCallsLeaveTheClientSettingsUnchanged(t *testing.T) {
	tests := map[string]struct {
		opts []Option
		call func(*testing.T, *Client, *offerCounter)
	}{
		"options of one call":        {call: passOptionsToEachCall},
		"an offered slot":            {opts: []Option{WithSlots(3)}, call: takeOfferedSlots},
		"the quorum of a revocation": {call: revokeHolderWithSmallQuorum},
		"the timeout of a check":     {call: checkKeys},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				offers := new(offerCounter)
				var masters []transport.Master
				for i := range 5 {
					masters = append(masters, countingMaster{fake.New(i+1, &offers.mu, time.Now), offers})
				}
				client, err := newOver(masters, append(test.opts, WithClock(clock.Runtime()))...)
				require.NoError(t, err)
				defer client.Close()
				before := *client.core.settings

				test.call(t, client, offers)

				assert.Equal(t, before, *client.core.settings)
			})
		})
	}
}

// passOptionsToEachCall includes Lead and Status, which add options of their own.
func passOptionsToEachCall(t *testing.T, client *Client, _ *offerCounter) {
	ctx, work := t.Context(), func(context.Context, *Lock) error { return nil }

	_, err := client.Acquire(ctx, "acquire", WithTTL(time.Minute))
	require.NoError(t, err)
	_, err = client.TryAcquire(ctx, "try", WithShared())
	require.NoError(t, err)
	_, err = client.AcquireAll(ctx, []string{"a", "b"}, WithMinHold(time.Hour))
	require.NoError(t, err)
	require.NoError(t, client.Do(ctx, "do", work, WithBackgroundRelease()))
	require.NoError(t, client.Lead(ctx, "lead", work))
	_, err = client.Status(ctx, "acquire", WithSlots(2))
	require.NoError(t, err)
}

// takeOfferedSlots lets three callers wait for three slots whose leases expire at the same time. The first
// caller then finds all slots free, and offers two of them to the other callers.
func takeOfferedSlots(t *testing.T, client *Client, offers *offerCounter) {
	for range 3 {
		_, err := client.TryAcquire(t.Context(), "lock")
		require.NoError(t, err)
	}

	var callers sync.WaitGroup
	for range 3 {
		callers.Go(func() {
			_, err := client.Acquire(t.Context(), "lock")
			assert.NoError(t, err)
		})
		synctest.Wait()
	}
	callers.Wait()

	// Without such a request, the case would not have reached the code that changes the settings.
	offers.mu.Lock()
	defer offers.mu.Unlock()
	assert.NotZero(t, offers.requests, "requests for an offered slot")
}

// revokeHolderWithSmallQuorum revokes a holder that needs only two of the five masters. The revocation
// then needs four, so that only one is left for the holder. That is more than the client's quorum.
func revokeHolderWithSmallQuorum(t *testing.T, client *Client, _ *offerCounter) {
	_, err := client.Acquire(t.Context(), "lock")
	require.NoError(t, err)
	status, err := client.Status(t.Context(), "lock")
	require.NoError(t, err)

	status.Holders[0].quorum = 2
	require.NoError(t, client.Revoke(t.Context(), status.Holders))
}

// checkKeys runs the part of Check that reads the keys of a lock, with a longer master timeout.
func checkKeys(t *testing.T, client *Client, _ *offerCounter) {
	client.findBadKeys(t.Context(), &Health{Masters: make([]MasterHealth, 5)}, []string{"lock"})
}

// An offerCounter counts the requests that ask for an offered slot. The masters share its mutex.
type offerCounter struct {
	mu       sync.Mutex
	requests int
}

// A countingMaster is a master in memory that reports to an offerCounter.
type countingMaster struct {
	*fake.Master
	offers *offerCounter
}

func (m countingMaster) Serve(q transport.Queue) {
	memory.Serve(q, func(r *transport.Request) transport.Reply {
		m.offers.mu.Lock()
		defer m.offers.mu.Unlock()
		if r.Op == transport.OpAcquire && r.OnlySlot {
			m.offers.requests++
		}
		return m.Run(r)
	})
}
