package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
)

const poolAdvice = "all connections in the pool of its go-redis client are in use; enlarge the pool, or give the lock its own client"

var errMaxClients = errors.New("max number of clients reached; raise its maxclients, or close other connections")

// explain replaces the error of a context or a connection that timed out by TooLate, and adds advice to the error of a pool. In an
// error of the script, it names the file.
func explain(err error, timeout time.Duration) error {
	var network *net.OpError
	switch {
	case errors.As(err, &network) && network.Op == "read" && network.Timeout():
		return TooLate(timeout)
	case errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled):
		return fmt.Errorf("%w (%v)", TooLate(timeout), err)
	case errors.Is(err, redis.ErrPoolTimeout) || errors.Is(err, redis.ErrPoolExhausted):
		return fmt.Errorf("%s: %w", poolAdvice, err)
	case IsAnswer(err) && nameFiles(err.Error()) != err.Error():
		return scriptError(nameFiles(err.Error()))
	}
	return err
}

// IsAnswer reports whether a server sent this error. It returns false for errors of the connection, and while the server loads its data.
func IsAnswer(err error) bool {
	var answer redis.Error
	return errors.As(err, &answer) && !redis.HasErrorPrefix(answer, "LOADING")
}

// noConnection reports whether there is no usable connection: it is broken, or the server refuses all connections of this client.
func noConnection(err error) bool {
	if err == nil {
		return false
	}
	refusals := []string{"NOAUTH", "WRONGPASS", "DENIED", "max number of clients"}
	beginsWith := func(prefix string) bool { return redis.HasErrorPrefix(err, prefix) }
	return !IsAnswer(err) || slices.ContainsFunc(refusals, beginsWith)
}

// TurnedAway reports whether a server has accepted a connection, and then closed it. A full server
// does that, and with TLS it gives no reason.
func TurnedAway(err error) bool { return errors.Is(err, errMaxClients) || isBroken(err) }

// isBroken reports whether a connection was open, and has ended.
func isBroken(err error) bool {
	return replyLost(err) || failedIn("write", err) || errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrClosedPipe)
}

// replyLost reports whether a connection has ended after the command was written.
func replyLost(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || failedIn("read", err)
}

func failedIn(op string, err error) bool {
	var network *net.OpError
	return errors.As(err, &network) && network.Op == op
}
