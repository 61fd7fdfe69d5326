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

// poolAdvice begins the error of a request that has found no free connection in the pool.
const poolAdvice = "all connections in the pool of its go-redis client are in use; enlarge the pool, or give the lock its own client"

// errMaxClients is the error of a server that refuses a connection because it has too many.
var errMaxClients = errors.New("max number of clients reached; raise its maxclients, or close other connections")

// explain turns an error of go-redis into the error of a reply. A timeout becomes [TooLate], an
// error of the pool gets advice for the user, and an error of the script names the Lua file.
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

// IsAnswer reports whether a server has sent this error. It returns false for an error of the
// connection, and also for the error that a server sends while it is loading its data.
func IsAnswer(err error) bool {
	var answer redis.Error
	return errors.As(err, &answer) && !redis.HasErrorPrefix(answer, "LOADING")
}

// noConnection reports whether an error means that the client has no usable connection. Either the
// connection has failed, or the server refuses all commands of this client, for example because of
// a wrong password.
func noConnection(err error) bool {
	if err == nil {
		return false
	}
	refusals := []string{"NOAUTH", "WRONGPASS", "DENIED", "max number of clients"}
	beginsWith := func(prefix string) bool { return redis.HasErrorPrefix(err, prefix) }
	return !IsAnswer(err) || slices.ContainsFunc(refusals, beginsWith)
}

// TurnedAway reports whether a server has accepted a connection, and then closed it. A server with
// too many clients does that, and over TLS it sends no error that says why. A timeout does not
// count, because a stalled server has closed nothing.
func TurnedAway(err error) bool {
	closedByServer := isBroken(err) && !errors.Is(err, os.ErrDeadlineExceeded)
	return closedByServer || errors.Is(err, errMaxClients)
}

// isBroken reports whether an error comes from a connection that was open, and has then failed.
func isBroken(err error) bool {
	return replyLost(err) || failedIn("write", err) || errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrClosedPipe)
}

// replyLost reports whether a connection has failed after the command was written. The server may
// then have carried out the command.
func replyLost(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || failedIn("read", err)
}

// failedIn reports whether err is the error of this network operation: "dial", "read" or "write".
func failedIn(op string, err error) bool {
	var network *net.OpError
	return errors.As(err, &network) && network.Op == op
}
