// Package misconfig identifies server settings that need a different remedy than other problems
// with the same finding code. The library reports them, and the redlock command recognizes them
// with [errors.Is].
package misconfig

import (
	"context"
	"errors"
	"strings"

	"github.com/redis/go-redis/v9"
)

// These errors are worded to follow the server's name. They do not wrap the server's reply, because
// go-redis continues its handshake after any error that is a reply.
var (
	ErrProtectedMode = errors.New("is in protected mode, so it refuses clients on other machines until it has a password; " +
		"give the server's default user a password, and let this client log in")
	ErrProtectedSentinel = errors.New("this Sentinel is in protected mode, so it refuses clients on other machines until it has a password; " +
		"set the same requirepass on every Sentinel, and put :PASSWORD@ before the host in the URL")
)

// MissingColon is the hint for a login that had no password. redis-cli reads redis://TEXT@host as a
// password, whereas go-redis reads it as a user name. The hint has no scheme, because redaction
// would remove the example.
const MissingColon = "a password in a URL needs a colon before it, as in :PASSWORD@host, or it is read as a user name"

// IsProtectedReply reports whether err is the reply that a server in protected mode sends before it
// closes the connection.
func IsProtectedReply(err error) bool {
	return redis.HasErrorPrefix(err, "DENIED") && strings.Contains(err.Error(), "protected mode")
}

// A ProtectedHook is a [redis.Hook] that returns Err if the server is in protected mode. Without
// it, go-redis takes the refusal for a server that lacks HELLO, and reports a closed connection.
type ProtectedHook struct{ Err error }

// ProcessHook implements redis.Hook.
func (h ProtectedHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if IsProtectedReply(err) {
			return h.Err
		}
		return err
	}
}

// DialHook implements redis.Hook.
func (ProtectedHook) DialHook(next redis.DialHook) redis.DialHook { return next }

// ProcessPipelineHook implements redis.Hook.
func (ProtectedHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

// These errors match a finding about a command that no ACL permission can make available.
var (
	ErrRenamedCommand = errors.New("the server has renamed or disabled a command")
	ErrRefusedCommand = errors.New("the server refuses a command that it knows")
)

// WithCause returns an error that has err's message and also matches cause.
func WithCause(err, cause error) error { return causedError{err, cause} }

type causedError struct {
	error
	cause error
}

func (e causedError) Unwrap() []error { return []error{e.error, e.cause} }
