package redlock_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

// reservedNames maps keys of other locks to the remedy that the error must name.
var reservedNames = map[string]string{
	"{a}:wait":               `choose a name that does not end in ":wait"`,
	"{a}:fence:shared":       `choose a name that does not end in ":fence:shared"`,
	"x{a}y:fence:token":      `choose a name that does not end in ":fence:token"`,
	"{a}:slot:1:fence:token": `choose a name that does not end in ":fence:token"`,
	"{a}:slot:1":             `choose another name, or acquire "a" with slots`,
	"quorumlock:marker":      "choose another name",
}

func TestAcquisitionsRefuseAKeyOfAnotherLock(t *testing.T) {
	m, client := clientInMemory(t)

	for name, remedy := range reservedNames {
		errs := append(acquisitionErrors(t, client, t.Context(), name, redlock.WithReentrant()),
			errorOf(client.AcquireAll(t.Context(), []string{"a", name})),
			errorOf(client.Names().Lock(t.Context(), name)),
			client.Lead(t.Context(), name, doNothing))

		for _, err := range errs {
			requireInvalid(t, err, remedy)
		}
	}

	assertNothingSent(t, m)
}

func TestRevokeAcceptsAReservedNameThatAnEarlierReleaseHolds(t *testing.T) {
	c := startMasters(t, 1)
	client := c.client()

	for name := range reservedNames {
		require.NoError(t, c.direct[0].Set(bounded(t), name, goneHolder, time.Hour).Err())

		status, err := client.Status(bounded(t), name)
		require.NoError(t, err, name)
		require.Len(t, status.Holders, 1, name)
		status.Holders[0].Finished = true
		require.NoError(t, client.Revoke(bounded(t), status.Holders), name)

		assert.Zero(t, c.direct[0].Exists(bounded(t), name).Val(), name)
	}
}
