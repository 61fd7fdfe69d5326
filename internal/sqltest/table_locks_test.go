package sqltest

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

func TestTableUsesTheRightLocks(t *testing.T) {
	s := setup{driver: "postgres", dsn: postgresDSN(t)}
	for name, claim := range map[string]func(tokenTable){
		"in work that outlives a lock":    guardsBackgroundWork,
		"of two that are side by side":    guardsLocksSideBySide,
		"in a handler that has one token": guardsBehindRequire,
		"and names the stale one":         namesStaleLock,
	} {
		t.Run(name, func(t *testing.T) { claim(openTokenTable(t, s, tokens)) })
	}
}

func guardsBackgroundWork(d tokenTable) {
	sell := func(ctx context.Context, item string) (later context.Context) {
		must(d, withItem(ctx, d.locks.Client, d.db, item, func(ctx context.Context, _ *sql.Tx) error {
			later = context.WithoutCancel(ctx)
			return nil
		}))
		return later
	}
	afterMug := sell(d.ctx, "mug")
	sell(d.ctx, "mug")
	sell(afterMug, "box")

	// Without names, the guard cannot know that the work does not rely on the released lock.
	box, _ := d.holder(afterMug, "item:box")
	err := d.guardAndCommit(box)
	testenv.ErrorIs(d, err, fence.ErrStale)
	testenv.ErrorContains(d, err, `lock "item:mug", which was released`)
}

func guardsLocksSideBySide(d tokenTable) {
	customer, err := d.locks.Acquire(d.ctx, "customer")
	must(d, err)
	card, err := d.locks.Acquire(d.ctx, "card")
	must(d, err)
	tx := d.begin(false)
	must(d, guardBoth(tx, customer, card))
	must(d, tx.Commit())

	later, laterToken := d.holder(d.ctx, "customer")
	must(d, d.guardAndCommit(later))
	d.wantStale(guardBoth(d.begin(false), customer, card), customer.Token(), laterToken)
}

func guardsBehindRequire(d tokenTable) {
	handler := fence.Require(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		token, _ := fence.TokenFrom(req.Context())
		if err := d.guardAndCommit(fence.WithLock(req.Context(), "item:mug", 0, token)); err != nil {
			fence.Error(w, err)
		}
	}))
	put := func(token redlock.Token) *http.Response {
		req, w := httptest.NewRequestWithContext(d.ctx, "PUT", "/mug", nil), httptest.NewRecorder()
		fence.SetHeader(req, token)
		handler.ServeHTTP(w, req)
		return w.Result()
	}
	earlier, earlierToken := d.holder(d.ctx, "item:mug")
	_, laterToken := d.holder(d.ctx, "item:mug")
	if resp := put(laterToken); resp.StatusCode != http.StatusOK {
		d.Errorf("the later holder gets %s", resp.Status)
	}
	d.wantStale(fence.Refused(put(earlierToken)), earlierToken, laterToken)
	d.wantStale(d.guardAndCommit(earlier), earlierToken, laterToken)
}

func namesStaleLock(d tokenTable) {
	valid, _ := d.holder(d.ctx, "a")
	expired, _ := d.holder(valid, "b")
	later, _ := d.holder(d.ctx, "b")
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
