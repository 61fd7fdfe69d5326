package fence_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// newRequest returns a request with these tokens in its header.
func newRequest(tokens ...string) *http.Request {
	req := httptest.NewRequest(http.MethodPut, "/invoice/4711", strings.NewReader("paid"))
	for _, token := range tokens {
		req.Header.Add(fence.Header, token)
	}
	return req
}

// serve returns the response of a handler.
func serve(h http.Handler, req *http.Request) *http.Response {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, req)
	return w.Result()
}

// bothHandlers returns both handlers that need a token.
func bothHandlers(next http.Handler) map[string]http.Handler {
	path := func(req *http.Request) string { return req.URL.Path }
	return map[string]http.Handler{
		"Handler": fence.Handler(new(fence.Guards), path, next),
		"Require": fence.Require(next),
	}
}

func TestHandlersRefuseAMissingOrInvalidToken(t *testing.T) {
	for name, h := range bothHandlers(notReached(t)) {
		resp := serve(h, newRequest())
		if body := readBody(t, resp); resp.StatusCode != http.StatusPreconditionRequired || !strings.Contains(body, fence.Header) {
			t.Errorf("%s: %s: %s", name, resp.Status, body)
		}
		for _, tokens := range [][]string{
			{""}, {" "}, {"x"}, {"-1"}, {"+1"}, {"01"}, {"0"}, {"1.0"}, {"1e3"}, {"0x10"}, {"1_0"}, {"１"}, {"1, 2"},
			{"9007199254740992"}, {"18446744073709551616"}, {"33", "34"}, {"33", "33"},
		} {
			if resp := serve(h, newRequest(tokens...)); resp.StatusCode != http.StatusBadRequest {
				t.Errorf("%s: %q: %s", name, tokens, resp.Status)
			}
		}
	}
}

func notReached(t *testing.T) http.Handler {
	return http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		t.Errorf("next was called for the tokens %q", req.Header.Values(fence.Header))
	})
}

func readBody(t *testing.T, resp *http.Response) string {
	t.Helper()
	text, err := io.ReadAll(resp.Body)
	must(t, err)
	return string(text)
}

func TestHandlerAnswers412WithBothTokens(t *testing.T) {
	h := bothHandlers(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))["Handler"]
	serve(h, newRequest("34"))
	resp := serve(h, newRequest("33"))
	var body struct {
		Status      int
		Detail      string
		Token, Seen int64
	}
	must(t, json.Unmarshal([]byte(readBody(t, resp)), &body))
	if resp.StatusCode != http.StatusPreconditionFailed || body.Status != http.StatusPreconditionFailed ||
		body.Token != 33 || body.Seen != 34 || !strings.Contains(body.Detail, "33 is below 34") {
		t.Errorf("%s: %+v", resp.Status, body)
	}
	if kind := resp.Header.Get("Content-Type"); kind != "application/problem+json" {
		t.Error(kind)
	}
}

// If a cache answered a read, the guard would not see its token.
func TestHandlersForbidCaching(t *testing.T) {
	for name, h := range bothHandlers(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(nil) })) {
		for _, req := range []*http.Request{newRequest("34"), newRequest("33"), newRequest("x"), newRequest()} {
			resp := serve(h, req)
			if got := resp.Header.Get("Cache-Control"); got != "no-store" {
				t.Errorf("%s: %s: Cache-Control: %s", name, resp.Status, got)
			}
		}
	}
}

func TestTokenFromReturnsTheTokenInAHandler(t *testing.T) {
	for name, h := range bothHandlers(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		token, ok := fence.TokenFrom(req.Context())
		fmt.Fprint(w, token, ok)
	})) {
		if got := readBody(t, serve(h, newRequest("33"))); got != "33 true" {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestErrorAnswers412IfAStoreRefuses(t *testing.T) {
	store := new(fence.Value[string])
	h := fence.Require(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		token, _ := fence.TokenFrom(req.Context())
		if err := store.Write(token, "paid"); err != nil {
			fence.Error(w, fmt.Errorf("pay: %w", err))
		}
	}))
	if err := fence.Refused(serve(h, newRequest("34"))); err != nil {
		t.Error(err)
	}
	requireStale(t, fence.Refused(serve(h, newRequest("33"))), fence.StaleError{Token: 33, Seen: 34})
}

func TestErrorHidesOtherErrors(t *testing.T) {
	w := httptest.NewRecorder()
	fence.Error(w, errors.New("password"))
	if w.Code != http.StatusInternalServerError || strings.Contains(w.Body.String(), "password") {
		t.Errorf("%d: %s", w.Code, w.Body)
	}
}

func TestHandlerAnswers404WithoutAResource(t *testing.T) {
	none := func(*http.Request) string { return "" }
	h := fence.Handler(new(fence.Guards), none, notReached(t))
	if resp := serve(h, newRequest("33")); resp.StatusCode != http.StatusNotFound {
		t.Error(resp.Status)
	}
}

// A roundTrip is an http.RoundTripper.
type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

// sentTokens returns the tokens that a Transport sends for a request.
func sentTokens(t *testing.T, req *http.Request) (tokens []string, err error) {
	t.Helper()
	before := req.Header.Clone()
	_, err = (&fence.Transport{Base: roundTrip(func(req *http.Request) (*http.Response, error) {
		tokens = req.Header.Values(fence.Header)
		return nil, nil
	})}).RoundTrip(req)
	if fmt.Sprint(req.Header) != fmt.Sprint(before) {
		t.Errorf("the header of the request changed from %v to %v", before, req.Header)
	}
	return tokens, err
}

func TestTransportSendsTheTokenOfTheHeaderOrTheContext(t *testing.T) {
	req := newRequest()
	req = req.WithContext(fence.WithToken(req.Context(), 33))
	for _, want := range []redlock.Token{33, 34} {
		if want == 34 {
			fence.SetHeader(req, want) // counts more than the context
		}
		if tokens, err := sentTokens(t, req); fmt.Sprint(tokens) != fmt.Sprintf("[%d]", want) || err != nil {
			t.Errorf("sent %q, %v; want %d", tokens, err, want)
		}
	}
}

// A closeRecorder body records that it was closed.
type closeRecorder struct {
	io.Reader
	closed bool
}

func (c *closeRecorder) Close() error { c.closed = true; return nil }

func TestTransportRefusesARequestWithoutAToken(t *testing.T) {
	zero := fence.WithToken(t.Context(), 0)
	for _, req := range []*http.Request{newRequest(), newRequest("x"), newRequest("33", "34"), newRequest().WithContext(zero)} {
		body := &closeRecorder{Reader: req.Body}
		req.Body = body
		tokens, err := sentTokens(t, req)
		mustBe(t, err, redlock.ErrInvalid)
		if tokens != nil || !body.closed {
			t.Errorf("sent %q; closed the body: %v", tokens, body.closed)
		}
	}
}

func TestRefusedIgnoresOtherResponses(t *testing.T) {
	const problem = "application/problem+json"
	for _, c := range []struct {
		status     int
		kind, body string
	}{
		{http.StatusOK, problem, `{"token":33,"seen":34}`},
		{http.StatusConflict, problem, `{"token":33,"seen":34}`},
		{http.StatusPreconditionFailed, "application/json", `{"token":33,"seen":34}`},
		{http.StatusPreconditionFailed, problem, `{"detail":"If-Match"}`},
		{http.StatusPreconditionFailed, problem, `{"token":34,"seen":34}`},
		{http.StatusPreconditionFailed, problem, `{"token":`},
		{http.StatusPreconditionFailed, problem, ``},
		{http.StatusPreconditionFailed, "", strings.Repeat("long", 1<<12)},
		{http.StatusPreconditionFailed, problem, strings.Repeat("long", 1<<12)},
	} {
		resp := &http.Response{
			StatusCode: c.status, Header: http.Header{"Content-Type": {c.kind}}, Body: io.NopCloser(strings.NewReader(c.body)),
		}
		if err := fence.Refused(resp); err != nil {
			t.Errorf("%d %s %.40s: %v", c.status, c.kind, c.body, err)
		}
		if got := readBody(t, resp); got != c.body {
			t.Errorf("the body changed from %.40q to %.40q", c.body, got)
		}
	}
}

func TestRefusedKeepsTheBodyReadable(t *testing.T) {
	const text = `{"token":33,"seen":34}`
	body := &closeRecorder{Reader: strings.NewReader(text)}
	resp := &http.Response{
		StatusCode: http.StatusPreconditionFailed, Body: body,
		Header: http.Header{"Content-Type": {"application/problem+json; charset=utf-8"}},
	}
	requireStale(t, fence.Refused(resp), fence.StaleError{Token: 33, Seen: 34})
	if got := readBody(t, resp); got != text {
		t.Error(got)
	}
	if err := resp.Body.Close(); err != nil || !body.closed {
		t.Errorf("closed: %v, %v", body.closed, err)
	}
}

func TestHandlersOverrideTheCacheHeadersOfTheWrappedHandler(t *testing.T) {
	allow := func(w http.ResponseWriter) {
		w.Header().Set("Cache-Control", "max-age=60")
		w.Header().Set("CDN-Cache-Control", "max-age=60")
	}
	for name, next := range map[string]http.HandlerFunc{
		"missing file": http.FileServer(http.Dir(t.TempDir())).ServeHTTP,
		"no write":     func(w http.ResponseWriter, _ *http.Request) { allow(w) },
		"write":        func(w http.ResponseWriter, _ *http.Request) { allow(w); io.WriteString(w, "paid") },
		"copy":         func(w http.ResponseWriter, req *http.Request) { allow(w); io.CopyN(w, req.Body, 4) },
		"flush":        func(w http.ResponseWriter, _ *http.Request) { allow(w); w.(http.Flusher).Flush() },
	} {
		for kind, h := range bothHandlers(next) {
			if got := serve(h, newRequest("33")).Header; got.Get("Cache-Control") != "no-store" || got.Get("CDN-Cache-Control") != "" {
				t.Errorf("%s, %s: %v", kind, name, got)
			}
		}
	}
}

func TestWrappedHandlerCanControlItsConnection(t *testing.T) {
	server := httptest.NewServer(fence.Require(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		deadlineErr := http.NewResponseController(w).SetWriteDeadline(time.Time{})
		conn, _, err := w.(http.Hijacker).Hijack()
		if err := errors.Join(deadlineErr, err); err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		io.WriteString(conn, "HTTP/1.1 204 No Content\r\n\r\n")
	})))
	defer server.Close()
	req, err := http.NewRequestWithContext(bounded(t), http.MethodGet, server.URL, nil)
	must(t, err)
	fence.SetHeader(req, 33)
	resp, err := server.Client().Do(req)
	must(t, err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusNoContent {
		t.Errorf("got %s", resp.Status)
	}
}

func TestErrorReplacesTheHeadersOfThePlannedResponse(t *testing.T) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Length", "4")
	w.Header().Set("Cache-Control", "max-age=60")
	fence.Error(w, errFailure)
	if h := w.Result().Header; h.Get("Content-Length") != "" || h.Get("Cache-Control") != "no-store" {
		t.Error(h)
	}
}

func TestTransportReturnsAnErrorWithoutARetry(t *testing.T) {
	for _, failure := range failures {
		calls := 0
		base := roundTrip(func(*http.Request) (*http.Response, error) { calls++; return nil, failure })
		if _, err := (&fence.Transport{Base: base}).RoundTrip(newRequest("33")); !errors.Is(err, failure) || calls != 1 {
			t.Errorf("got %v after %d calls, want %v", err, calls, failure)
		}
	}
}

func TestRefusedReportsABodyThatItCannotRead(t *testing.T) {
	for _, failure := range failures {
		mustBe(t, fence.Refused(&http.Response{
			StatusCode: http.StatusPreconditionFailed, Body: io.NopCloser(iotest.ErrReader(failure)),
			Header: http.Header{"Content-Type": {"application/problem+json"}},
		}), failure)
	}
}
