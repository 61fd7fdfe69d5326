package sql_test

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func TestTableUsesTheRightLocks(t *testing.T) {
	s := setup{driver: "postgres", dsn: postgresDSN(t)}
	for name, claim := range map[string]func(tokenTable){
		"around withItem":                 guardsOuterLock,
		"in work that outlives a lock":    guardsBackgroundWork,
		"of two that are side by side":    guardsLocksSideBySide,
		"in a handler that has one token": guardsBehindRequire,
		"and names the stale one":         namesStaleLock,
	} {
		t.Run(name, func(t *testing.T) { claim(openTokenTable(t, s, tokens)) })
	}
}

func TestLockContextEndsWithTheCallerOrALock(t *testing.T) {
	locks := redlocktest.New(t, redlock.WithTTL(time.Hour))
	all, err := locks.AcquireAll(t.Context(), []string{"card", "customer"})
	must(t, err)

	request, endRequest := context.WithTimeout(t.Context(), time.Millisecond)
	defer endRequest()
	ctx, cancel := all.Bind(request)
	defer cancel()
	testenv.Eventually(t, "the work ends with its request", func() bool { return ctx.Err() == context.DeadlineExceeded })

	ctx, cancel = all.Bind(t.Context())
	defer cancel()
	must(t, ctx.Err())
	locks.Expire("customer")
	testenv.Eventually(t, "the work ends with a lock", func() bool { return ctx.Err() != nil })
}

func guardsOuterLock(d tokenTable) {
	nothing := func(context.Context, *sql.Tx) error { return nil }
	earlier, earlierToken := d.takeOver(d.ctx, "customer")
	later, laterToken := d.takeOver(d.ctx, "customer")
	must(d, withItem(later, d.locks.Client, d.db, "box", nothing))
	d.requireStale(withItem(earlier, d.locks.Client, d.db, "mug", nothing), earlierToken, laterToken)
}

func guardsBackgroundWork(d tokenTable) {
	var background context.Context
	sell := func(ctx context.Context, item string) error {
		return withItem(ctx, d.locks.Client, d.db, item, func(ctx context.Context, _ *sql.Tx) error {
			background = context.WithoutCancel(ctx)
			return nil
		})
	}
	must(d, sell(d.ctx, "mug"))
	afterMug := background
	must(d, sell(d.ctx, "mug"))

	// The guard cannot know that the work does not rely on the released lock. Both remedies of its error work.
	err := sell(afterMug, "box")
	testenv.ErrorIs(d, err, fence.ErrStale)
	for _, part := range []string{`lock "lock:item:mug", which was released`, "context.Background()", "Guard(ctx, tx, name1, name2)"} {
		testenv.ErrorContains(d, err, part)
	}
	must(d, sell(context.Background(), "box"))
	box, _ := d.takeOver(afterMug, "lock:item:box")
	must(d, tokens.Guard(box, d.begin(false), "lock:item:box"))
}

func guardsLocksSideBySide(d tokenTable) {
	customer, err := d.locks.Acquire(d.ctx, "customer")
	must(d, err)
	card, err := d.locks.Acquire(d.ctx, "card")
	must(d, err)
	tx := d.begin(false)
	first, cancel := customer.Bind(d.ctx)
	defer cancel()
	both, cancel := card.Bind(first)
	defer cancel()
	must(d, tokens.Guard(both, tx))
	must(d, tx.Commit())

	later, laterToken := d.takeOver(d.ctx, "customer")
	must(d, d.guardAndCommit(later))
	unaware := context.WithoutCancel(both) // as a holder that has not noticed its loss
	d.requireStale(tokens.Guard(unaware, d.begin(false)), customer.Token(), laterToken)
}

func guardsBehindRequire(d tokenTable) {
	handler := fence.Require(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		token, _ := fence.TokenFrom(req.Context())
		if err := d.guardAndCommit(fence.WithLock(req.Context(), "lock:item:mug", 0, token)); err != nil {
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
	if resp := put(laterToken); resp.StatusCode != http.StatusOK {
		d.Errorf("the later holder gets %s", resp.Status)
	}
	d.requireStale(fence.Refused(put(earlierToken)), earlierToken, laterToken)
	d.requireStale(d.guardAndCommit(earlier), earlierToken, laterToken)
}

func namesStaleLock(d tokenTable) {
	valid, _ := d.takeOver(d.ctx, "a")
	expired, _ := d.takeOver(valid, "b")
	later, _ := d.takeOver(d.ctx, "b")
	must(d, d.guardAndCommit(fence.WithLock(later, "export", 2, 34)))
	must(d, d.guardAndCommit(fence.WithLock(valid, "export", 1, 33)))
	for want, ctx := range map[string]context.Context{
		`for lock "b"`: expired,
		`33 is below 34 for slot 2 of lock "export"`: fence.WithLock(valid, "export", 2, 33),
	} {
		if err := d.guardAndCommit(ctx); !strings.HasSuffix(fmt.Sprint(err), want) {
			d.Errorf("got %v, want a refusal that ends with %s", err, want)
		}
	}
}
