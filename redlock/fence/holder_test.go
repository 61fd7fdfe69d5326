package fence_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// twin acquires a lock on new masters whose clocks stand still, so all twins have the same token.
func twin(ctx context.Context, t *testing.T, name string, opts ...redlock.Option) *redlock.Lock {
	t.Helper()
	locks := redlocktest.New(t, redlock.WithClock(clock.NewVirtual(time.Unix(1_800_000_000, 0))))
	l, err := locks.TryAcquire(ctx, name, opts...)
	require.NoError(t, err)
	return l
}

func holderOf(l *redlock.Lock) string { return fence.HolderFrom(l.Context(), l.Token()) }

func TestHolderFromTellsGrantsWithOneTokenApart(t *testing.T) {
	a, b := twin(t.Context(), t, "lock"), twin(t.Context(), t, "lock")
	require.Equal(t, a.Token(), b.Token())
	bound, cancel := a.Bind(t.Context())
	defer cancel()

	assert.Regexp(t, fmt.Sprintf(`^%d-[0-9a-f]{16}$`, a.Token()), holderOf(a))
	assert.NotEqual(t, holderOf(a), holderOf(b))
	assert.Equal(t, holderOf(a), fence.HolderFrom(bound, a.Token()))
	assert.Equal(t, holderOf(a), fence.HolderFrom(context.WithoutCancel(bound), a.Token()))
}

func TestHolderFromFindsNoHolderForABareToken(t *testing.T) {
	l, reader := twin(t.Context(), t, "lock"), twin(t.Context(), t, "lock", redlock.WithShared())

	assert.Empty(t, fence.HolderFrom(t.Context(), l.Token()), "a context without the lock")
	assert.Empty(t, fence.HolderFrom(l.Context(), l.Token()+1), "another token")
	assert.Empty(t, holderOf(reader), "a reader")
}

func TestHolderFromPrefersTheOutermostLock(t *testing.T) {
	t.Run("nested calls", func(t *testing.T) {
		outer := twin(t.Context(), t, "outer")
		inner := twin(outer.Context(), t, "inner")
		require.Equal(t, outer.Token(), inner.Token())

		assert.Equal(t, holderOf(outer), holderOf(inner))
	})

	t.Run("a set", func(t *testing.T) {
		locks := redlocktest.New(t, redlock.WithClock(clock.NewVirtual(time.Unix(1_800_000_000, 0))))
		set, err := locks.AcquireAll(t.Context(), []string{"a", "b", "c"})
		require.NoError(t, err)
		first := set.Lock("a")
		require.Equal(t, first.Token(), set.Lock("c").Token())

		assert.Equal(t, holderOf(first), fence.HolderFrom(set.Context(), first.Token()))
		assert.Equal(t, holderOf(first), holderOf(set.Lock("c")))
	})
}

func TestWithLockFindsTheHolder(t *testing.T) {
	l := twin(t.Context(), t, "lock")
	token, holder := l.Token(), holderOf(l)
	added := func(ctx context.Context, name string) any {
		return mustGuard(t, fence.WithLock(ctx, name, 0, token), name).holders[0]
	}

	assert.Equal(t, holder, added(l.Context(), "lock"), "of the same grant")
	assert.Empty(t, added(l.Context(), "other"), "of another lock with that token")
	assert.Equal(t, holder, added(lockctx.WithHolder(t.Context(), token, holder), "lock"), "from a request")

	t.Setenv("REDLOCK_HOLDER", holder)
	assert.Equal(t, holder, added(t.Context(), "lock"), "from redlock run")
	t.Setenv("REDLOCK_HOLDER", lockctx.NewHolder(token+1, "value"))
	assert.Empty(t, added(t.Context(), "lock"), "of another token")
}

func TestGuardsAcceptATokenOnlyFromItsFirstHolder(t *testing.T) {
	a, b := twin(t.Context(), t, "lock"), twin(t.Context(), t, "lock")
	r1, r2 := twin(t.Context(), t, "lock", redlock.WithShared()), twin(t.Context(), t, "lock", redlock.WithShared())
	token, next := a.Token(), a.Token()+1
	bare := testenv.Bounded(t)
	bind := func(l *redlock.Lock) context.Context {
		require.Equal(t, token, l.Token())
		ctx, cancel := l.Bind(bare)
		t.Cleanup(cancel)
		return ctx
	}
	first, second, reader, otherReader := bind(a), bind(b), bind(r1), bind(r2)
	later := lockctx.WithHolder(bare, next, lockctx.NewHolder(next, "later"))
	laterTwin := lockctx.WithHolder(bare, next, lockctx.NewHolder(next, "twin"))

	tests := map[string][]struct {
		by context.Context
		operation
	}{
		"a read keeps the token": {
			{first, operation{op: read, token: token}},
			{second, operation{op: read, token: token, refusedBy: token}},
			{second, operation{op: write, token: token, value: 8, refusedBy: token}},
			{first, operation{op: read, token: token}},
		},
		"a write keeps the token": {
			{first, operation{op: write, token: token, value: 7}},
			{second, operation{op: write, token: token, value: 8, refusedBy: token}},
			{second, operation{op: read, token: token, refusedBy: token}},
			{first, operation{op: read, token: token, value: 7}},
		},
		"a holder can retry": {
			{first, operation{op: read, token: token}},
			{first, operation{op: read, token: token}},
			{first, operation{op: write, token: token, value: 7}},
			{first, operation{op: write, token: token, value: 7}},
			{first, operation{op: read, token: token, value: 7}},
		},
		"a bare token is accepted and erases nothing": {
			{first, operation{op: read, token: token}},
			{bare, operation{op: write, token: token, value: 7}},
			{bare, operation{op: read, token: token, value: 7}},
			{second, operation{op: write, token: token, value: 8, refusedBy: token}},
			{first, operation{op: read, token: token, value: 7}},
		},
		"a read claims a token that a bare caller stored": {
			{bare, operation{op: write, token: token, value: 7}},
			{first, operation{op: read, token: token, value: 7}},
			{second, operation{op: write, token: token, value: 8, refusedBy: token}},
		},
		"a write claims a token that a bare caller stored": {
			{bare, operation{op: read, token: token}},
			{first, operation{op: write, token: token, value: 7}},
			{second, operation{op: read, token: token, refusedBy: token}},
		},
		"a holder does not count after a bare caller raised the token": {
			{first, operation{op: write, token: token, value: 7}},
			{bare, operation{op: read, token: next, value: 7}},
			{first, operation{op: write, token: token, value: 8, refusedBy: next}},
			{later, operation{op: write, token: next, value: 9}},
			{laterTwin, operation{op: read, token: next, refusedBy: next}},
		},
		"a larger token replaces the holder": {
			{first, operation{op: write, token: token, value: 7}},
			{later, operation{op: read, token: next, value: 7}},
			{first, operation{op: read, token: token, refusedBy: next}},
			{second, operation{op: write, token: token, value: 8, refusedBy: next}},
			{laterTwin, operation{op: write, token: next, value: 8, refusedBy: next}},
			{later, operation{op: write, token: next, value: 9}},
		},
		"readers share a token and do not claim it": {
			{reader, operation{op: read, token: token}},
			{otherReader, operation{op: read, token: token}},
			{first, operation{op: write, token: token, value: 7}},
			{reader, operation{op: read, token: token, value: 7}},
			{second, operation{op: read, token: token, refusedBy: token}},
		},
	}
	test := func(t *testing.T, newResource func(testing.TB) resource) {
		for name, steps := range tests {
			t.Run(name, func(t *testing.T) {
				r := newResource(t)

				for _, step := range steps {
					performAndCheck(step.by, t, r, step.operation)
				}
			})
		}
	}
	t.Run("memory", func(t *testing.T) { test(t, newMemory) })
	t.Run("redis", func(t *testing.T) { test(t, openRedis(t)) })
	t.Run("http", func(t *testing.T) { test(t, openHTTP(t)) })
	t.Run("file", func(t *testing.T) { test(t, newFile) })
}

func TestStaleErrorNamesAnotherHolderOfAnEqualToken(t *testing.T) {
	assert.EqualError(t, &fence.StaleError{Token: ourToken, Seen: ourToken},
		"fence: stale fencing token: another holder has already used 33")
}

// A row guard looks up the holder for each row, so n rows under n locks must not cost n*n hashes.
func TestHolderFromAllocatesNoMoreForManyLocksThanForOne(t *testing.T) {
	allocations := func(n int) float64 {
		var names []string
		for i := range n {
			names = append(names, strconv.Itoa(i))
		}
		all, err := redlocktest.New(t, redlock.WithTTL(time.Hour)).AcquireAll(t.Context(), names)
		require.NoError(t, err)
		ctx, token := all.Context(), all.Lock(names[n-1]).Token()
		require.NotEmpty(t, fence.HolderFrom(ctx, token))
		return testing.AllocsPerRun(100, func() { fence.HolderFrom(ctx, token) })
	}

	assert.Less(t, allocations(64), 2*allocations(1)+1)
}
