//go:build unix && outside

package compat

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// testRevokeOldHolder revokes a holder of an earlier release. Its scripts must not extend the key. Only a
// release that knows revocations may delete it.
func testRevokeOldHolder(t *testing.T, old version, flags ...string) {
	startMasters(t, masters.NoPersistence)
	ctx := testenv.Bounded(t)
	operator := connect(t, masterURLs())
	holder := old.start(t, flags...)
	token := holder.mustDo(t, "acquire")

	var status redlock.Status
	var err error
	testenv.Eventually(t, "all masters have granted", func() bool {
		status, err = operator.Status(ctx, lockName)
		return err == nil && len(status.Holders) == 1 && status.Holders[0].Masters == masterCount
	})
	assert.Equal(t, token, status.Holders[0].Token, "token of %v", status.Holders[0])

	err = operator.Revoke(ctx, status.Holders, redlock.WithMaxWait(0))

	require.ErrorIs(t, err, redlock.ErrHeld, "the revoked lease has not expired yet")
	for _, command := range []string{"extend", "check", "release"} {
		_, err := holder.do(command)
		assert.Error(t, err, "%s after the revocation", command)
	}

	// A version that knows revocations has deleted its key, even though "release" returned an error.
	if old.hasOperator {
		testenv.Eventually(t, "the release frees the lock", func() bool {
			status, err = operator.Status(ctx, lockName)
			return err == nil && status.State == redlock.StateFree
		})
		return
	}

	// An older holder cannot delete a revoked key, so it stays for the rest of the 10-minute lease. The bound of
	// 5 minutes leaves room for a slow machine.
	status, err = operator.Status(ctx, lockName)
	require.NoError(t, err)
	require.Len(t, status.Holders, 1, "status: %v", status)
	assert.True(t, status.Holders[0].Revoked, "status: %v", status)
	assert.GreaterOrEqual(t, status.Holders[0].Left, 5*time.Minute, "status: %v", status)
}

// testRevokeByOldOperator lets an earlier release revoke a lock that the current version holds.
func testRevokeByOldOperator(t *testing.T, old, current version, flags ...string) {
	startMasters(t, masters.NoPersistence)
	holder, operator := current.start(t, flags...), old.start(t)
	token := holder.mustDo(t, "acquire")

	// The revocation takes effect, but returns an error because it does not wait for the holder's lease to expire.
	_, err := operator.do("revoke")
	require.ErrorContains(t, err, "is revoked")

	_, err = holder.do("extend")
	require.ErrorContains(t, err, "revoked by an operator")

	holder.do("release") // it reports the loss
	nextToken := operator.mustDo(t, "acquire")
	assert.Greater(t, nextToken, token)
}
