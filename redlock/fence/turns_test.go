package fence_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/redlock/fence"
)

// Each request takes 10 s. They arrive in this order, at once. A request with "!" is canceled after 1 s. One with "=" is not
// from a shared lock.
func TestHandlerGivesRequestsTheirTurns(t *testing.T) {
	for claim, c := range map[string]struct{ requests, ends string }{
		"reads with one token run together":          {"GET:33 HEAD:33 OPTIONS:33 GET:33", "10s 10s 10s 10s"},
		"an exclusive holder's reads run alone":      {"GET=33 HEAD=33 GET:33 GET=33", "10s 20s 30s 40s"},
		"other methods run alone":                    {"PUT:33 POST:33 DELETE:33 LOCK:33 GET:33", "10s 20s 30s 40s 50s"},
		"later reads do not starve a write":          {"GET:33 PUT:33 GET:33 GET:33 PUT:33", "10s 20s 30s 30s 40s"},
		"first readers of a token wait together":     {"GET:33 GET:34 GET:34 GET:34", "10s 20s 20s 20s"},
		"a stale request is refused without waiting": {"GET:33 PUT:34 GET:33", "10s 20s 0s:412"},
		"a larger token passes the queue":            {"GET:33 PUT:33 GET:33 PUT:34", "10s 0s:412 0s:412 20s"},
		"a canceled request leaves the queue":        {"GET:33 PUT:33! GET:33", "10s 1s:503 11s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := bothHandlers(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(10 * time.Second) }))["Handler"]
			requests := strings.Fields(c.requests)
			ends, start := make([]string, len(requests)), time.Now()
			var all sync.WaitGroup
			for i, text := range requests {
				text, canceled := strings.CutSuffix(text, "!")
				method, token, shared := strings.Cut(text, ":")
				if !shared {
					method, token, _ = strings.Cut(text, "=")
				}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if canceled {
					time.AfterFunc(time.Second, cancel)
				}
				req := newRequest(token).WithContext(ctx)
				req.Method = method
				if shared {
					req.Header.Set("Fencing-Token-Shared", token)
				}
				all.Go(func() {
					resp := serve(h, req)
					if ends[i] = time.Since(start).String(); resp.StatusCode != http.StatusOK {
						ends[i] += ":" + resp.Status[:3]
					}
				})
				synctest.Wait()
			}
			all.Wait()
			if !slices.Equal(ends, strings.Fields(c.ends)) {
				t.Errorf("%s: the requests end after %v, want %s", claim, ends, c.ends)
			}
		})
	}
}

// An canceledAtItsTurn is a context that ends just as its request gets the turn. When the guard begins to
// wait for the context, Done lets the request before it finish.
type canceledAtItsTurn struct {
	context.Context // has ended
	finishOther     func()
}

func (c canceledAtItsTurn) Done() <-chan struct{} {
	c.finishOther()
	return c.Context.Done()
}

func TestRequestCanceledAtItsTurnLeavesTheResourceFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := bothHandlers(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(time.Second) }))["Handler"]
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		for range 50 { // the guard notices either event first, at random
			var other sync.WaitGroup
			other.Go(func() { serve(h, newRequest("33")) })
			synctest.Wait()
			serve(h, newRequest("33").WithContext(canceledAtItsTurn{ended, other.Wait}))

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			resp := serve(h, newRequest("33").WithContext(ctx))
			cancel()
			if resp.StatusCode != http.StatusOK {
				t.Fatalf("the next request gets %s", resp.Status)
			}
		}
	})
}

func TestReadRunsConcurrentlyWithAnotherRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // fails if the inner read waits
		var g fence.Guards
		must(t, g.Read("a", 34, func() error { return g.Read("a", 34, func() error { return nil }) }))
		requireStale(t, g.Do("a", 33, func() error { return nil }), fence.StaleError{Token: 33, Seen: 34})
	})
}

func TestRefusedFindsARefusalOfEachMethod(t *testing.T) {
	h := bothHandlers(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))["Handler"]
	serve(h, newRequest("34"))
	server := httptest.NewServer(h)
	defer server.Close()
	for _, method := range []string{http.MethodHead, http.MethodGet, http.MethodOptions, http.MethodDelete} {
		req, err := http.NewRequestWithContext(bounded(t), method, server.URL+"/invoice/4711", nil)
		must(t, err)
		fence.SetHeader(req, 33)
		resp, err := server.Client().Do(req)
		must(t, err)
		requireStale(t, fence.Refused(resp), fence.StaleError{Token: 33, Seen: 34})
		must(t, resp.Body.Close())
	}
}

func TestHandlerKeepsTheTokenAndFreesTheResourceAfterAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // fails if a request waits
		h := bothHandlers(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))["Handler"]
		for _, method := range []string{http.MethodGet, http.MethodPut, http.MethodGet} {
			req := newRequest("34")
			req.Method = method
			req.Header.Set("Fencing-Token-Shared", "34")
			func() {
				defer func() {
					if p := recover(); p != http.ErrAbortHandler {
						t.Errorf("%s: got the panic %v", method, p)
					}
				}()
				serve(h, req)
			}()
			requireStale(t, fence.Refused(serve(h, newRequest("33"))), fence.StaleError{Token: 33, Seen: 34})
		}
	})
}

func TestHandlerAnswers503IfADeadlinePassesInTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g fence.Guards
		h := fence.Handler(&g, func(*http.Request) string { return "a" }, notReached(t))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		must(t, g.Do("a", 33, func() error {
			if resp := serve(h, newRequest("34").WithContext(ctx)); resp.StatusCode != http.StatusServiceUnavailable {
				t.Error(resp.Status)
			}
			return nil
		}))
	})
}
