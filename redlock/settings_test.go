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
)

// A call without options of its own uses the client's settings, and not a copy. So a call that needs
// other settings must copy them first, or it would change all later calls. Each case takes one of the
// paths on which a call changes its settings.
func TestCallsLeaveTheClientSettingsUnchanged(t *testing.T) {
	tests := map[string]func(*testing.T, *Client){
		"options of one call":        passOptionsToEachCall,
		"the quorum of a revocation": revokeHolderWithSmallQuorum,
		"the timeout of a check":     checkKeys,
	}
	for name, call := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var masters []transport.Master
				for i := range 5 {
					masters = append(masters, fake.New(i+1, new(sync.Mutex), time.Now))
				}
				client, err := newOver(masters, WithClock(clock.Runtime()))
				require.NoError(t, err)
				defer client.Close()
				before := *client.core.settings

				call(t, client)

				assert.Equal(t, before, *client.core.settings)
			})
		})
	}
}

// passOptionsToEachCall includes Lead and Status, which add options of their own.
func passOptionsToEachCall(t *testing.T, client *Client) {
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

// revokeHolderWithSmallQuorum revokes a holder that needs only two of the five masters. The revocation
// then needs four, so that only one is left for the holder. That is more than the client's quorum.
func revokeHolderWithSmallQuorum(t *testing.T, client *Client) {
	_, err := client.Acquire(t.Context(), "lock")
	require.NoError(t, err)
	status, err := client.Status(t.Context(), "lock")
	require.NoError(t, err)

	status.Holders[0].quorum = 2
	require.NoError(t, client.Revoke(t.Context(), status.Holders))
}

// checkKeys runs the part of Check that reads the keys of a lock, with a longer master timeout.
func checkKeys(t *testing.T, client *Client) {
	client.findBadKeys(t.Context(), &Health{Masters: make([]MasterHealth, 5)}, []string{"lock"})
}
