package fence_test

import (
	"context"
	"database/sql"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func TestWithoutLocksHidesEveryKindOfLockAndToken(t *testing.T) {
	locks := redlocktest.New(t, redlock.WithTTL(time.Hour))
	reader := mustAcquire(t, t.Context(), locks.Client, "read", redlock.WithShared())
	set, err := locks.AcquireAll(reader.Context(), []string{"a", "b"})
	require.NoError(t, err)
	ctx := lockctx.WithHolder(set.Context(), ourToken, lockctx.NewHolder(ourToken, "forwarded"))
	ctx = fence.WithToken(fence.WithLock(ctx, "forwarded", 0, ourToken), ourToken)

	ctx = redlock.WithoutLocks(ctx)

	assert.Empty(t, lockctx.Locks(ctx))
	assert.Empty(t, fence.HolderFrom(ctx, set.Lock("a").Token()))
	assert.Empty(t, fence.HolderFrom(ctx, ourToken))
	_, hasToken := fence.TokenFrom(ctx)
	assert.False(t, hasToken)
	req := httptest.NewRequestWithContext(ctx, "GET", "/", nil)
	fence.SetHeader(req, reader.Token())
	assert.Empty(t, req.Header.Get("Fencing-Token-Shared"))
	_, err = locks.TryAcquire(ctx, "a", redlock.WithReentrant())
	assert.ErrorIs(t, err, redlock.ErrHeld, "the lock cannot be reentered")
}

func TestWithoutLocksKeepsValuesDeadlineAndCancellation(t *testing.T) {
	type key struct{}
	locks := redlocktest.New(t, redlock.WithTTL(time.Hour))
	deadline := time.Now().Add(time.Hour)
	parent, cancel := context.WithDeadline(context.WithValue(t.Context(), key{}, "kept"), deadline)
	defer cancel()
	bound, unbind := mustAcquire(t, t.Context(), locks.Client, "a").Bind(parent)
	defer unbind()
	ctx := redlock.WithoutLocks(bound)
	derived, cancelDerived := context.WithCancel(ctx)
	defer cancelDerived()

	locks.Expire("a")

	assert.Equal(t, "kept", ctx.Value(key{}))
	got, _ := ctx.Deadline()
	assert.Equal(t, deadline, got)
	<-derived.Done()
	assert.ErrorIs(t, context.Cause(derived), redlock.ErrExpired)
}

func TestWithoutLocksLetsWorkUseASecondDatabase(t *testing.T) {
	locks := redlocktest.New(t, redlock.WithTTL(time.Hour))

	inTransact(t, locks.Client, func(ctx context.Context, db *sql.DB) {
		err := lockTokens.Do(redlock.WithoutLocks(ctx), locks.Client, db, []string{"b"}, func(ctx context.Context, _ *sql.Tx) error {
			assert.Len(t, lockctx.Locks(ctx), 1)
			assert.ErrorIs(t, lockTokens.Transact(ctx, db, noWork), redlock.ErrInvalid, "the inner transaction has the same rules")
			return nil
		})

		assert.NoError(t, err)
	})
}
