package redlocktest

import (
	"bytes"
	"context"
	"io"
	"net/http"

	"github.com/quorumlock/quorumlock/redlock/fence"
)

// Transport wraps base so that each HTTP request is a step. If base is nil, [http.DefaultTransport]
// is used. Request and response bodies are read in full, so unbounded streams are not supported. To
// send fencing tokens, use the result as the Base of a [fence.Transport].
func (p *Process) Transport(base http.RoundTripper) http.RoundTripper {
	if base == nil {
		base = http.DefaultTransport
	}
	return roundTripper{p, base}
}

type roundTripper struct {
	process *Process
	base    http.RoundTripper
}

func (t roundTripper) RoundTrip(req *http.Request) (*http.Response, error) {
	sent := req.Clone(req.Context()) // the caller may modify req while a late request is in flight
	//lint:ignore SA1019 The timeout of an http.Client closes this channel.
	sent.Cancel = nil
	s := &step{what: req.Method + " " + req.URL.RequestURI(), delay: delayRequest}
	if token := req.Header.Get(fence.Header); token != "" {
		s.what += " with " + token
	}
	if req.Body != nil && req.Body != http.NoBody {
		body, err := buffer(&sent.Body)
		if err != nil {
			return nil, err
		}
		s.what += " [" + describe(body) + "]"
	}
	if req.Method == http.MethodGet || req.Method == http.MethodHead {
		s.effect = seemsToRead
	}
	var resp *http.Response
	s.send = func(ctx context.Context) (_ string, err error) {
		if resp, err = t.base.RoundTrip(sent.WithContext(ctx)); err != nil {
			return "", err
		}
		body, err := buffer(&resp.Body)
		return resp.Status + " " + describe(body), err
	}
	if err := t.process.request(req.Context(), s); err != nil {
		return nil, err
	}
	return resp, nil
}

// buffer reads and closes *body and replaces it with an in-memory copy.
func buffer(body *io.ReadCloser) (contents []byte, err error) {
	if *body != nil {
		contents, err = io.ReadAll(*body)
		(*body).Close()
	}
	*body = io.NopCloser(bytes.NewReader(contents))
	return contents, err
}
