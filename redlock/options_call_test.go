package redlock_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

func TestCallCanRaiseTheClientsQuorumButNotLowerIt(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithQuorum(4))
	ctx, lower := t.Context(), redlock.WithQuorum(3)

	for _, err := range []error{
		errorOf(client.TryAcquire(ctx, "a", lower)),
		errorOf(client.AcquireAll(ctx, []string{"b", "c"}, lower)),
		errorOf(client.Names(lower).Lock(ctx, "d")),
		client.Do(ctx, "e", doNothing, lower),
		client.Lead(ctx, "f", doNothing, lower),
	} {
		requireOnlyError(t, err, redlock.ErrInvalid)
	}

	require.Empty(t, m.requests())
	m.setFault(failOn(errDown, 0))
	require.NoError(t, errorOf(client.TryAcquire(ctx, "same", redlock.WithQuorum(4))))
	require.ErrorIs(t, errorOf(client.TryAcquire(ctx, "raised", redlock.WithQuorum(5))), redlock.ErrNoQuorum)
}
