package redlocktest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func TestTransportTurnsEachRequestIntoAStep(t *testing.T) {
	var stock atomic.Int64
	plain := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var n int64
		if _, err := fmt.Fscan(r.Body, &n); err == nil {
			stock.Store(n)
		}
		fmt.Fprint(w, stock.Load())
	})
	mux := http.NewServeMux()
	mux.Handle("/plain", plain)
	mux.Handle("/guarded", fence.Handler(new(fence.Guards), func(*http.Request) string { return "stock" }, plain))
	server := httptest.NewServer(mux)
	defer server.Close()

	over := func(readPath, writePath string) redlocktest.Scenario {
		sell := func(ctx context.Context, p *redlocktest.Process) error {
			client := &http.Client{Transport: &fence.Transport{Base: p.Transport(nil)}}
			return p.Client.Do(ctx, "stock", func(ctx context.Context, l *redlock.Lock) error {
				var n int
				send := func(method, path, body string) error {
					req, _ := http.NewRequestWithContext(fence.WithToken(ctx, l.Token()), method, server.URL+path, strings.NewReader(body))
					resp, err := client.Do(req)
					if err != nil {
						return err
					}
					defer resp.Body.Close()
					refused := fence.Refused(resp)
					_, err = fmt.Fscan(resp.Body, &n)
					return errors.Join(refused, err)
				}
				if err := send("GET", readPath, ""); err != nil {
					return err
				}
				return send("PUT", writePath, fmt.Sprint(n-1))
			})
		}
		return redlocktest.Scenario{
			A:     sell,
			Reset: func() error { stock.Store(100); return nil },
			State: func() (any, error) { return stock.Load(), nil },
		}
	}
	assertPasses(t, exploreInRealTime(t, over("/guarded", "/guarded")))
	assertMatches(t, exploreInRealTime(t, over("/plain", "/guarded")).Errors,
		`B GET /plain with token2 .*-> 200 OK 100 +\(http_test.go`, `A PUT /guarded with token1 \[99\] .*-> 200 OK`, "The state is 99")
}
