package fence

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
)

// forbidCaching tells all caches not to store a response.
func forbidCaching(h http.Header) {
	if !strings.Contains(h.Get("Cache-Control"), "no-store") {
		h.Set("Cache-Control", "no-store")
	}
	// Proxies give these headers precedence over Cache-Control.
	for _, name := range []string{"Cdn-Cache-Control", "Surrogate-Control", "X-Accel-Expires"} {
		h.Del(name)
	}
}

// uncached is a ResponseWriter that disables caching just before the header is sent. Doing so
// earlier is not enough, because http.ServeFile deletes Cache-Control before writing an error. It
// implements the same optional interfaces as net/http's writers, since handlers type-assert for
// them.
type uncached struct{ http.ResponseWriter }

// sending disables caching and returns the underlying writer, for calls that may send the header.
func (u uncached) sending() http.ResponseWriter {
	forbidCaching(u.Header())
	return u.ResponseWriter
}

func (u uncached) WriteHeader(status int)              { u.sending().WriteHeader(status) }
func (u uncached) Write(p []byte) (int, error)         { return u.sending().Write(p) }
func (u uncached) WriteString(s string) (int, error)   { return io.WriteString(u.sending(), s) }
func (u uncached) ReadFrom(r io.Reader) (int64, error) { return io.Copy(u.sending(), r) }
func (u uncached) FlushError() error                   { return http.NewResponseController(u.sending()).Flush() }
func (u uncached) Flush()                              { u.FlushError() }
func (u uncached) Unwrap() http.ResponseWriter         { return u.ResponseWriter }

func (u uncached) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return http.NewResponseController(u.ResponseWriter).Hijack()
}

func (u uncached) Push(target string, opts *http.PushOptions) error {
	if pusher, ok := u.ResponseWriter.(http.Pusher); ok {
		return pusher.Push(target, opts)
	}
	return http.ErrNotSupported
}

func (u uncached) CloseNotify() <-chan bool {
	if notifier, ok := u.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok {
		return notifier.CloseNotify()
	}
	return nil
}
