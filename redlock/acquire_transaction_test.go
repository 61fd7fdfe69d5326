package redlock_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/redlock"
)

// workContext returns the context that fence.Table.Transact passes to its work under l.
func workContext(t *testing.T, l *redlock.Lock) context.Context {
	ctx, end := lockctx.WithTransaction(l.Context())
	t.Cleanup(end)
	return ctx
}

func TestAcquisitionsAreRefusedInsideTransact(t *testing.T) {
	for kind, opt := range map[string]redlock.Option{
		"exclusive": redlock.WithExclusive(),
		"reentrant": redlock.WithReentrant(),
		"reader":    redlock.WithShared(),
		"slot":      redlock.WithSlots(3),
	} {
		t.Run(kind, func(t *testing.T) {
			m, client := clientInMemory(t, opt)
			ctx := workContext(t, mustAcquire(t, client, "outer"))
			sent := len(m.requests())

			errs := append(acquisitionErrors(t, client, ctx, "new"),
				errorOf(client.AcquireAll(ctx, []string{"new", "other"})),
				errorOf(client.Names(redlock.WithExclusive()).Lock(ctx, "new")),
				client.Lead(ctx, "new", failIfCalled(t), redlock.WithExclusive()))

			for _, err := range errs {
				requireInvalid(t, err, "acquire it before Transact")
			}
			assert.Len(t, m.requests(), sent)
		})
	}
}

func TestAcquireAllKeepsNoHandleIfItIsRefusedInsideTransact(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithReentrant())
	outer := mustAcquire(t, client, "a")

	_, err := client.AcquireAll(workContext(t, outer), []string{"a", "b"})

	requireInvalid(t, err, "acquire it before Transact")
	require.NoError(t, outer.Release(t.Context()))
	m.assertKeyCount(t, "a", 0)
}

// The usual remedies are wrong here: the lock was acquired before Transact, and a caller with a
// context from outside would wait for itself.
func TestAcquiringACarriedLockInsideTransactAdvisesWithReentrant(t *testing.T) {
	_, client := clientInMemory(t)
	ctx := workContext(t, mustAcquire(t, client, "lock"))

	for _, err := range acquisitionErrors(t, client, ctx, "lock") {
		require.ErrorIs(t, err, redlock.ErrInvalid)
		require.ErrorContains(t, err, "use WithReentrant")
	}
}

func TestRevokeIsRefusedInsideTransact(t *testing.T) {
	m, client := clientInMemory(t)
	mustAcquire(t, client, "other")
	ctx := workContext(t, mustAcquire(t, client, "lock"))
	status, err := client.Status(ctx, "other")
	require.NoError(t, err)
	sent := len(m.requests())

	err = client.Revoke(ctx, status.Holders, redlock.WithMaxWait(0))

	requireInvalid(t, err, "before or after Transact")
	assert.Len(t, m.requests(), sent)
}

func TestReenteringAndReadingWorkInsideTransact(t *testing.T) {
	_, client := clientInMemory(t, redlock.WithReentrant())
	ctx := workContext(t, mustAcquire(t, client, "lock"))

	assert.NoError(t, errorOf(client.Acquire(ctx, "lock")))
	assert.NoError(t, errorOf(client.TryAcquire(ctx, "lock")))
	assert.NoError(t, errorOf(client.AcquireAll(ctx, []string{"lock"})))
	assert.NoError(t, client.Do(ctx, "lock", doNothing))
	assert.NoError(t, errorOf(client.Status(ctx, "other")))
	assert.NoError(t, client.CheckStuck(ctx, "other"))
}

func TestReentrantCallStaysInsideTransact(t *testing.T) {
	_, client := clientInMemory(t, redlock.WithReentrant())
	ctx := workContext(t, mustAcquire(t, client, "lock"))

	err := client.Do(ctx, "lock", func(ctx context.Context, _ *redlock.Lock) error {
		return client.Do(ctx, "new", failIfCalled(t))
	})

	requireInvalid(t, err, "acquire it before Transact")
}

func TestContextThatOutlivesTransactCanAcquire(t *testing.T) {
	_, client := clientInMemory(t)
	ctx, end := lockctx.WithTransaction(t.Context())

	end()

	require.NoError(t, client.Do(ctx, "lock", doNothing))
}
