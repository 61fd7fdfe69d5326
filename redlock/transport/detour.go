package transport

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// Once as many dials have failed as a pool has connections, go-redis dials only once a second, and
// returns the last error in between. A short lease would end in that pause, although its master is
// back. So an extension for which the pool cannot dial takes a connection of its own, the detour.
//
// That connection skips the checks that notice a master's move to another server. Therefore only a
// success counts: an extension succeeds nowhere but at a server that has the key.
//
// The detour is the connection of a subscription that is never used, and the extension is sent from
// its OnConnect. go-redis offers no plainer way:
//
//   - Conn, EphemeralConn and the copy from WithTimeout all dial through the pool that pauses. The pool
//     for pipelines pauses in the same way, and an application may switch it off.
//   - No method ends the pause, and only a change of the application's PoolSize would avoid it.
//   - A second client from the same options, or a call of Options.Dialer, would skip the application's
//     dial hooks, which may add TLS or a tunnel. No method returns those hooks, and a hook that this
//     package adds sees only the hooks after it.
//
// Only a subscription dials through the hooks and past the pool. detour_test.go checks each behavior
// of go-redis on which this file relies, and names the assumption that a new version breaks.

// extendPastPool sends the extensions of a batch again if they have failed because the pool could
// not dial. It sends them over a new connection outside the pool, because go-redis pauses the
// pool's dials after repeated failures. It does nothing for a wrapped, Sentinel or cluster client.
func (w *worker) extendPastPool(batch []Call) {
	var extensions []Call
	for _, call := range batch {
		if call.Op == OpExtend && failedIn("dial", call.Reply.Err) {
			extensions = append(extensions, call)
		}
	}
	if extensions == nil || w.late.Load() {
		return
	}
	if plainClient := w.lender() != nil && w.FixedAddress() != nil; !plainClient {
		return
	}
	w.returnConnection()
	withNewConnection(w.ctx, w.lender(), w.timeout, func(conn *redis.Conn) {
		w.detour = conn
		defer func() { w.detour = nil }()
		w.run(byScript(extensions), true) // a master that has restarted lacks the script
	})
	adoptSuccesses(batch, extensions)
}

// adoptSuccesses copies the successful replies from repeated, the calls that were sent a second
// time, to their originals in batch. It matches the calls by request and not by position, so that
// no call can get the vote for another lock.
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

// errUsed is the error that OnConnect returns in withNewConnection, so that go-redis closes the
// connection after its use.
var errUsed = errors.New("the connection has served its extension")

// withNewConnection calls use with a new connection of the client from outside its pool, and closes
// the connection afterwards. It does not call use if the dial or the login fails.
//
// The connection belongs to a subscription, which accepts ordinary commands only during OnConnect.
func withNewConnection(ctx context.Context, client *redis.Client, timeout time.Duration, use func(*redis.Conn)) {
	client = client.WithTimeout(timeout) // a copy with the same hooks, and with options of its own
	o := client.Options()
	o.MaxRetries = 0
	o.Limiter = nil // it has admitted the extension before, and must not count errUsed as a failure

	// These would cost round trips.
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
	subscription.Ping(ctx) // connects, and fails before it sends anything
}
