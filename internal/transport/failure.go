package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
)

// errPoolInUse indicates that the connection pool is exhausted.
var errPoolInUse = errors.New("all connections in its go-redis client's pool are in use; enlarge the pool, or give the lock its own client")

// errMaxClients indicates that a server refused a connection because it is at its connection limit.
var errMaxClients = errors.New("max number of clients reached; raise its maxclients, or close other connections")

// explain converts a go-redis error for use in a reply. Read timeouts and context errors become
// [TooLate], pool errors gain advice for the user, and script errors are rewritten to name the Lua
// file.
func explain(err error, timeout time.Duration) error {
	var network *net.OpError
	switch {
	case errors.As(err, &network) && network.Op == "read" && network.Timeout():
		return TooLate(timeout)
	case errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled):
		late := fmt.Errorf("%w (%v)", TooLate(timeout), err)
		if failedIn("dial", err) {
			return &dialTimeout{late, net.OpError{Op: "dial", Net: network.Net, Addr: network.Addr, Err: os.ErrDeadlineExceeded}}
		}
		return late
	case errors.Is(err, redis.ErrPoolTimeout) || errors.Is(err, redis.ErrPoolExhausted):
		return fmt.Errorf("%w: %w", errPoolInUse, err)
	case IsAnswer(err) && nameFiles(err.Error()) != err.Error():
		return scriptError(nameFiles(err.Error()))
	}
	return err
}

// A dialTimeout reads like [TooLate], but is also a dial error. It does not wrap the dialer's own
// error, which matches context.DeadlineExceeded.
type dialTimeout struct {
	error
	dial net.OpError
}

func (e *dialTimeout) Unwrap() error { return &e.dial }

// A retryError is the failure of a retry after a lost reply. It also matches io.ErrUnexpectedEOF, so
// that a failed dial or a refusal does not hide that the first try may have set the key.
type retryError struct{ error }

func (e retryError) Unwrap() []error { return []error{e.error, io.ErrUnexpectedEOF} }

// IsAnswer reports whether err is an error reply from a server. It returns false for connection
// errors, and for the LOADING error that a server returns while loading its data.
func IsAnswer(err error) bool {
	var answer redis.Error
	return errors.As(err, &answer) && !redis.HasErrorPrefix(answer, "LOADING")
}

// noConnection reports whether err means that there is no usable connection: either it failed, or
// the server refuses all commands from this client, for example because of a wrong password.
func noConnection(err error) bool {
	if err == nil {
		return false
	}
	refusals := []string{"NOAUTH", "WRONGPASS", "DENIED", "max number of clients"}
	beginsWith := func(prefix string) bool { return redis.HasErrorPrefix(err, prefix) }
	return !IsAnswer(err) || slices.ContainsFunc(refusals, beginsWith)
}

// TurnedAway reports whether a server accepted a connection and then closed it. A server at its
// connection limit does this, and over TLS it sends no explanation. Timeouts do not count, since a
// stalled server has not closed anything.
func TurnedAway(err error) bool {
	closedByServer := isBroken(err) && !errors.Is(err, os.ErrDeadlineExceeded)
	return closedByServer || errors.Is(err, errMaxClients)
}

// isBroken reports whether err indicates that an established connection failed.
func isBroken(err error) bool {
	return replyLost(err) ||
		failedIn("write", err) ||
		errors.Is(err, net.ErrClosed) ||
		errors.Is(err, io.ErrClosedPipe)
}

// replyLost reports whether the connection failed after the command was written, in which case the
// server may have executed it.
func replyLost(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || failedIn("read", err)
}

// failedIn reports whether err came from the given network operation: "dial", "read" or "write".
func failedIn(op string, err error) bool {
	var network *net.OpError
	return errors.As(err, &network) && network.Op == op
}
