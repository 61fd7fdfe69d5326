package transport

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// Once the number of failed dials reaches the pool size, go-redis backs off: it dials only once a
// second and returns the last error in between. A short lease could expire during that backoff even
// though its master has recovered. When the pool cannot dial, extensions are therefore retried on a
// dedicated connection, called the detour.
//
// The detour bypasses the checks that detect a master moving to another server, so only successful
// replies are used. Those are safe because an extension can succeed only on a server that has the
// key.
//
// The detour is the connection underlying an otherwise unused subscription, and the extension is
// sent from its OnConnect callback. go-redis offers nothing simpler:
//
//   - Conn, EphemeralConn and the copy returned by WithTimeout all dial through the same pool. The
//     pipeline pool backs off in the same way, and applications may disable it.
//   - There is no way to reset the backoff, or to avoid it without changing the application's
//     PoolSize.
//   - Creating a second client from the same options or calling Options.Dialer would skip the
//     application's dial hooks, which may add TLS or a tunnel. Those hooks cannot be retrieved, and
//     a hook added by this package sees only the hooks after it.
//
// Only subscriptions dial through the hooks while bypassing the pool. The tests in detour_test.go
// verify each go-redis behavior that this file relies on, and report which assumption a new version
// breaks.

// extendOutsidePool retries the extensions in batch that failed because the pool could not dial. It
// uses a new connection outside the pool, which may be backing off after repeated failures.
func (w *worker) extendOutsidePool(batch []Call) {
	var extensions []Call
	for _, call := range batch {
		if call.Op == OpExtend && failedIn("dial", call.Reply.Err) {
			extensions = append(extensions, call)
		}
	}
	if extensions == nil || w.late.Load() || !w.canDetour() {
		return
	}
	w.returnConnection()
	withNewConnection(w.ctx, w.lender(), w.timeout, func(conn *redis.Conn) {
		w.detour = conn
		defer func() { w.detour = nil }()
		w.run(w.split(extensions), 1) // a restarted master has not cached the script
	})
	adoptSuccesses(batch, extensions)
}

// canDetour reports whether the master has a plain go-redis client, rather than a wrapped, Sentinel or
// cluster client.
func (r *Redis) canDetour() bool { return r.lender() != nil && r.FixedAddress() != nil }

// adoptSuccesses copies successful replies from the retried calls in repeated to the originals in
// batch. It matches calls by request rather than by position, so that a call can never receive
// another lock's vote.
func adoptSuccesses(batch, repeated []Call) {
	successes := map[*Request]Reply{}
	for _, call := range repeated {
		if call.succeeded() {
			successes[call.Request] = call.Reply
		}
	}
	for i := range batch {
		if reply, ok := successes[batch[i].Request]; ok {
			batch[i].Reply = reply
		}
	}
}

// errUsed is returned from withNewConnection's OnConnect callback to make go-redis close the
// connection.
var errUsed = errors.New("the connection was already used")

// withNewConnection opens a connection outside client's pool, passes it to use and then closes it.
// If dialing or authentication fails, use is not called. It returns that failure, or else errUsed.
//
// The connection belongs to a subscription, which accepts ordinary commands only during OnConnect.
func withNewConnection(ctx context.Context, client *redis.Client, timeout time.Duration, use func(*redis.Conn)) error {
	client = client.WithTimeout(timeout) // a copy with the same hooks but separate options
	o := client.Options()
	o.MaxRetries = 0
	o.Limiter = nil // it must not count errUsed as a failure

	// Avoid extra round trips.
	o.DisableIdentity = true
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}

	prepare := o.OnConnect
	o.OnConnect = func(ctx context.Context, conn *redis.Conn) error {
		if prepare != nil {
			if err := prepare(ctx, conn); err != nil {
				return err
			}
		}
		use(conn)
		return errUsed
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeouts*timeout)
	defer cancel()
	subscription := client.Subscribe(ctx)
	defer subscription.Close()
	return subscription.Ping(ctx) // connects, then fails before sending the PING
}
