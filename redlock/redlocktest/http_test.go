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

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// serveStock serves a number at /plain without a guard, and at /guarded with one. A request with a
// body replaces the number. It returns the server's URL.
func serveStock(t *testing.T, stock *atomic.Int64) string {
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
	t.Cleanup(server.Close)
	return server.URL
}

// requestStock sends one request, and returns the number in the response.
func requestStock(ctx context.Context, client *http.Client, method, url, body string) (n int, err error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return 0, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()

	refused := fence.Refused(resp)
	_, err = fmt.Fscan(resp.Body, &n)
	return n, errors.Join(refused, err)
}

// sellOverHTTP returns a scenario in which each call reads the stock of 100, and writes back one less.
func sellOverHTTP(t *testing.T, readPath, writePath string) redlocktest.Scenario {
	var stock atomic.Int64
	url := serveStock(t, &stock)

	sell := func(ctx context.Context, p *redlocktest.Process) error {
		client := &http.Client{Transport: &fence.Transport{Base: p.Transport(nil)}}
		return p.Client.Do(ctx, "stock", func(ctx context.Context, l *redlock.Lock) error {
			ctx = fence.WithToken(ctx, l.Token())
			n, err := requestStock(ctx, client, http.MethodGet, url+readPath, "")
			if err != nil {
				return err
			}
			_, err = requestStock(ctx, client, http.MethodPut, url+writePath, fmt.Sprint(n-1))
			return err
		})
	}
	return redlocktest.Scenario{
		A: sell,
		Reset: func() error {
			stock.Store(100)
			return nil
		},
		State: func() (any, error) { return stock.Load(), nil },
	}
}

func TestTransportTurnsEachRequestIntoAStep(t *testing.T) {
	t.Run("guarded read and write", func(t *testing.T) {
		report := exploreInRealTime(t, sellOverHTTP(t, "/guarded", "/guarded"))

		assertPasses(t, report)
	})

	t.Run("unguarded read", func(t *testing.T) {
		report := exploreInRealTime(t, sellOverHTTP(t, "/plain", "/guarded"))

		// B's read bypasses the guard, which therefore still accepts A's write with the older token. Both
		// calls sell an item, but the stock falls only from 100 to 99.
		assert.Regexp(t, `B GET /plain with token2 .*-> 200 OK 100 +\(http_test.go`, report.Errors)
		assert.Regexp(t, `A PUT /guarded with token1 \[99\] .*-> 200 OK`, report.Errors)
		assert.Contains(t, report.Errors, "The state is 99")
	})
}

// A holder differs from run to run. It appears wherever a step describes a guard's arguments or results.
func TestReportShowsNoRandomHolder(t *testing.T) {
	s := sellOverHTTP(t, "/plain", "/guarded")
	sell := s.A
	s.A = func(ctx context.Context, p *redlocktest.Process) error {
		err := p.Client.Do(ctx, "stock", func(ctx context.Context, l *redlock.Lock) error {
			return p.Step(ctx, "send "+fence.HolderFrom(ctx, l.Token()), func(context.Context) error { return nil })
		})
		return errors.Join(err, sell(ctx, p))
	}

	report := exploreInRealTime(t, s)

	assert.Contains(t, report.Errors, "A send token1-holder")
	assert.NotRegexp(t, `-[0-9a-f]{16}`, report.Errors)
}
