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

// noStoreWriter is a ResponseWriter that disables caching just before the header is sent. Doing so
// earlier is not enough, because http.ServeFile deletes Cache-Control before writing an error. It
// implements the same optional interfaces as net/http's writers, since handlers type-assert for
// them.
type noStoreWriter struct{ http.ResponseWriter }

// sending disables caching and returns the underlying writer, for calls that may send the header.
func (w noStoreWriter) sending() http.ResponseWriter {
	forbidCaching(w.Header())
	return w.ResponseWriter
}

func (w noStoreWriter) WriteHeader(status int)              { w.sending().WriteHeader(status) }
func (w noStoreWriter) Write(p []byte) (int, error)         { return w.sending().Write(p) }
func (w noStoreWriter) WriteString(s string) (int, error)   { return io.WriteString(w.sending(), s) }
func (w noStoreWriter) ReadFrom(r io.Reader) (int64, error) { return io.Copy(w.sending(), r) }
func (w noStoreWriter) FlushError() error                   { return http.NewResponseController(w.sending()).Flush() }
func (w noStoreWriter) Flush()                              { w.FlushError() }
func (w noStoreWriter) Unwrap() http.ResponseWriter         { return w.ResponseWriter }

func (w noStoreWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return http.NewResponseController(w.ResponseWriter).Hijack()
}

func (w noStoreWriter) Push(target string, opts *http.PushOptions) error {
	if pusher, ok := w.ResponseWriter.(http.Pusher); ok {
		return pusher.Push(target, opts)
	}
	return http.ErrNotSupported
}

func (w noStoreWriter) CloseNotify() <-chan bool {
	if notifier, ok := w.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok {
		return notifier.CloseNotify()
	}
	return nil
}
