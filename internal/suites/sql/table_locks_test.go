package sql_test

import (
	"context"
	"database/sql"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// In these tests, takeOver expires a lock and acquires it with a larger token. The context that it returns
// carries that lock and those of its parent, and is never canceled, so only the guard can stop a stale
// holder. withItem acquires "lock:item:" + item, and runs a guarded transaction.

// The guard checks every lock that its context carries, however the lock got there.
func TestTableUsesTheRightLocks(t *testing.T) {
	s := setup{driver: "postgres", dsn: postgresDSN(t)}
	tests := map[string]func(tokenTable){
		"a lock acquired around withItem":    testGuardsOuterLock,
		"a released lock in background work": testGuardsBackgroundWork,
		"two locks bound to one context":     testGuardsLocksSideBySide,
		"a token from an HTTP header":        testGuardsBehindRequire,
		"the error names the stale lock":     testNamesStaleLock,
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) { test(openTokenTable(t, s, tokens)) })
	}
}

// The two calls lock different items, so the refusal can come only from the customer's lock.
func testGuardsOuterLock(d tokenTable) {
	earlier, earlierToken := d.takeOver(d.ctx, "customer")
	later, laterToken := d.takeOver(d.ctx, "customer")
	require.NoError(d, withItem(later, d.locks.Client, d.db, "box", noStatements))

	err := withItem(earlier, d.locks.Client, d.db, "mug", noStatements)

	d.requireStale(err, earlierToken, laterToken)
}

func testGuardsBackgroundWork(d tokenTable) {
	sell := func(ctx context.Context, item string) error {
		return withItem(ctx, d.locks.Client, d.db, item, noStatements)
	}

	// Background work keeps the context of a sale. The next sale makes the mug's token in it stale.
	var background context.Context
	keepContext := func(ctx context.Context, _ *sql.Tx) error {
		background = context.WithoutCancel(ctx)
		return nil
	}
	require.NoError(d, withItem(d.ctx, d.locks.Client, d.db, "mug", keepContext))
	require.NoError(d, sell(d.ctx, "mug"))

	// The guard cannot know that the work does not rely on the released lock.
	err := sell(background, "box")
	require.ErrorIs(d, err, fence.ErrStale)
	require.ErrorContains(d, err, `lock "lock:item:mug", which was released`)
	require.ErrorContains(d, err, "redlock.WithoutLocks")
	require.ErrorContains(d, err, "Guard(ctx, tx, name1, name2)")

	// Both remedies that the error suggests work: dropping the locks, and naming the locks to check.
	require.NoError(d, sell(redlock.WithoutLocks(background), "box"))
	box, _ := d.takeOver(background, "lock:item:box")
	require.NoError(d, tokens.Guard(box, d.begin(readWrite), "lock:item:box"))
}

// Binding the card's lock must not hide the customer's lock, which was bound first.
func testGuardsLocksSideBySide(d tokenTable) {
	customer, err := d.locks.Acquire(d.ctx, "customer")
	require.NoError(d, err)
	card, err := d.locks.Acquire(d.ctx, "card")
	require.NoError(d, err)

	tx := d.begin(readWrite)
	first, cancel := customer.Bind(d.ctx)
	defer cancel()
	both, cancel := card.Bind(first)
	defer cancel()
	require.NoError(d, tokens.Guard(both, tx))
	require.NoError(d, tx.Commit())

	later, laterToken := d.takeOver(d.ctx, "customer")
	require.NoError(d, d.guardAndCommit(later))

	unaware := context.WithoutCancel(both) // as a holder that has not noticed its loss
	d.requireStale(tokens.Guard(unaware, d.begin(readWrite)), customer.Token(), laterToken)
}

// A token that arrives in a header is stored in the same row as that of a local holder. So after the later
// token has arrived over HTTP, the earlier one is refused both over HTTP and locally.
func testGuardsBehindRequire(d tokenTable) {
	handler := fence.Require(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		token, _ := fence.TokenFrom(req.Context())
		if err := d.guardAndCommit(fence.WithLock(req.Context(), "lock:item:mug", defaultSlot, token)); err != nil {
			fence.Error(w, err)
		}
	}))
	put := func(token redlock.Token) *http.Response {
		req, w := httptest.NewRequestWithContext(d.ctx, "PUT", "/mug", nil), httptest.NewRecorder()
		fence.SetHeader(req, token)
		handler.ServeHTTP(w, req)
		return w.Result()
	}

	earlier, earlierToken := d.takeOver(d.ctx, "lock:item:mug")
	_, laterToken := d.takeOver(d.ctx, "lock:item:mug")

	assert.Equal(d, http.StatusOK, put(laterToken).StatusCode)
	d.requireStale(fence.Refused(put(earlierToken)), earlierToken, laterToken)
	d.requireStale(d.guardAndCommit(earlier), earlierToken, laterToken)
}

// Each refused context carries the valid lock "a" and one stale lock. The error must name the stale one.
func testNamesStaleLock(d tokenTable) {
	const validSlot, staleSlot = 1, 2
	valid, _ := d.takeOver(d.ctx, "a")
	expired, _ := d.takeOver(valid, "b")
	later, _ := d.takeOver(d.ctx, "b")
	require.NoError(d, d.guardAndCommit(fence.WithLock(later, "export", staleSlot, successorToken)))
	require.NoError(d, d.guardAndCommit(fence.WithLock(valid, "export", validSlot, holderToken)))

	err := d.guardAndCommit(expired)
	require.Error(d, err)
	assert.Regexp(d, `for lock "b"$`, err.Error())

	err = d.guardAndCommit(fence.WithLock(valid, "export", staleSlot, holderToken))
	require.Error(d, err)
	assert.Regexp(d, `33 is below 34 for slot 2 of lock "export"$`, err.Error()) // holderToken, successorToken
}

func TestBoundContextIsCanceledByItsParentOrALostLock(t *testing.T) {
	locks := redlocktest.New(t, redlock.WithTTL(time.Hour))
	all, err := locks.AcquireAll(t.Context(), []string{"card", "customer"})
	require.NoError(t, err)

	// The parent's deadline reaches the bound context.
	request, endRequest := context.WithTimeout(t.Context(), time.Millisecond)
	defer endRequest()
	ctx, cancel := all.Bind(request)
	defer cancel()
	testenv.Eventually(t, "the bound context times out", func() bool {
		return ctx.Err() == context.DeadlineExceeded
	})

	// The locks are still held, so a new bound context stays valid until one of them expires.
	ctx, cancel = all.Bind(t.Context())
	defer cancel()
	require.NoError(t, ctx.Err())

	locks.Expire("customer")
	testenv.Eventually(t, "the bound context is canceled", func() bool { return ctx.Err() != nil })
}
