package fence

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/quorumlock/quorumlock/redlock"
)

// Header is the request header with the token. Its value has decimal digits, without a sign or a leading zero.
const Header = "Fencing-Token"

// seenHeader has the largest token in a refusal, and Header the refused one. The response to HEAD has no body that could name them.
const seenHeader = "Fencing-Token-Seen"

// sharedHeader repeats the token if it is that of a shared lock.
const sharedHeader = "Fencing-Token-Shared"

// Handler checks the token of each request, and calls next if guards accepts it. This includes GET: a read needs a token too. It answers
// other requests with [Error].
//
// Requests for the same resource take turns as in a [Guard]. If the context of a request ends while it waits, the status is 503.
//
// Each request runs alone, except for GET, HEAD and OPTIONS of readers that share a lock. These run together, so next must not change the
// resource for them. A reader repeats its token in the header Fencing-Token-Shared. [Transport] and [SetHeader] do so if the request has
// the context of the shared lock.
//
// A request that never ends blocks the others, so give the server a ReadTimeout and a WriteTimeout. The guard does not cover background
// work that continues after next has returned. So put an [http.TimeoutHandler] around Handler, not inside it.
//
// The guards are in this process. If several processes serve the resource, or if the resource outlives the process, use [Require] and let
// the store check the token.
//
// The function resource returns the name of the requested resource, or "" for status 404. It must return only names of resources that
// exist, see [Guards].
func Handler(guards *Guards, resource func(*http.Request) string, next http.Handler) http.Handler {
	return Require(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		name := resource(req)
		if name == "" {
			http.NotFound(w, req)
			return
		}
		token, _ := TokenFrom(req.Context())
		err := guards.guard(name).run(req.Context(), access{token, onlyReads(req)}, func() error { next.ServeHTTP(w, req); return nil })
		switch {
		case errors.Is(err, ErrStale):
			Error(w, err)
		case err != nil:
			Error(w, errNoTurn)
		}
	}))
}

// onlyReads reports whether a request with a valid token may run beside others. The method alone does not show that, because many
// servers change data in a GET.
func onlyReads(req *http.Request) bool {
	safe := req.Method == http.MethodGet || req.Method == http.MethodHead || req.Method == http.MethodOptions
	return safe && req.Header.Get(sharedHeader) == req.Header.Get(Header)
}

// Require calls next for requests with a token, and answers others with [Error]. next reads the token with [TokenFrom] and passes it to
// its store, which must check it. A [Table] gets the token through [WithLock]. If the store returns [ErrStale], next passes that to [Error].
//
// Each response has Cache-Control: no-store, whatever next sets or deletes. If a cache answered a read, the guard would not see its token.
func Require(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		forbidCaching(w.Header())
		defer forbidCaching(w.Header()) // next may return without writing
		token, err := parse(req.Header.Values(Header))
		if err != nil {
			Error(w, err)
			return
		}
		next.ServeHTTP(uncached{w}, req.WithContext(WithToken(req.Context(), token)))
	})
}

var (
	errMissing = fmt.Errorf("fence: this resource needs the fencing token of its lock in the header %s", Header)
	errNoTurn  = errors.New("fence: the request ended while it waited for other requests")
)

// parse accepts only the form that SetHeader writes, so that client and server always mean the same token.
func parse(values []string) (redlock.Token, error) {
	switch len(values) {
	case 0:
		return 0, errMissing
	case 1:
	default:
		return 0, invalid("%d %s headers", len(values), Header)
	}
	token, err := strconv.ParseInt(values[0], 10, 64)
	if err != nil || strconv.FormatInt(token, 10) != values[0] {
		return 0, invalid("%s: %q is not a token", Header, values[0])
	}
	return token, check(token)
}

// A problem is the body of an error response (RFC 9457).
type problem struct {
	Title  string        `json:"title"`
	Status int           `json:"status"`
	Detail string        `json:"detail"`
	Token  redlock.Token `json:"token,omitzero"`
	Seen   redlock.Token `json:"seen,omitzero"`
}

const problemType = "application/problem+json"

// Error answers a request with an error of this package, in the format of RFC 9457:
//
//   - 428 Precondition Required: the request has no token.
//   - 400 Bad Request: the header has no valid token.
//   - 412 Precondition Failed: the token is stale. The fields token and seen have the refused token and the largest one, and so do the
//     headers Fencing-Token and Fencing-Token-Seen. The status is not 409 Conflict, because the client cannot correct the request and
//     send it again.
//   - 500 Internal Server Error: another error. The response does not contain it.
func Error(w http.ResponseWriter, err error) {
	p := problem{Status: http.StatusInternalServerError, Detail: "internal error"}
	h := w.Header()
	var stale *StaleError
	switch {
	case errors.As(err, &stale):
		p.Status, p.Detail, p.Token, p.Seen = http.StatusPreconditionFailed, stale.Error(), stale.Token, stale.Seen
		h.Set(Header, strconv.FormatInt(stale.Token, 10))
		h.Set(seenHeader, strconv.FormatInt(stale.Seen, 10))
	case errors.Is(err, errNoTurn):
		p.Status, p.Detail = http.StatusServiceUnavailable, err.Error()
	case errors.Is(err, errMissing):
		p.Status, p.Detail = http.StatusPreconditionRequired, err.Error()
	case errors.Is(err, redlock.ErrInvalid):
		p.Status, p.Detail = http.StatusBadRequest, err.Error()
	}
	p.Title = http.StatusText(p.Status)
	h.Del("Content-Length")
	h.Set("Content-Type", problemType)
	forbidCaching(h)
	w.WriteHeader(p.Status)
	json.NewEncoder(w).Encode(p) // fails only if the client is gone
}
