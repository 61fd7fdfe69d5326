package transport

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// A Subscriber is a [Master] that can wake waiting clients by sending messages. Implementing it is
// optional, because waiters also retry after a random delay.
type Subscriber interface {
	// Subscribe listens on channel in the background until ctx is done, calling notify for each
	// message. A message is usually the name of a lock that the master has handed over to this
	// client. After every (re)connection, notify is called with an empty name, because messages may
	// have been missed. It must not block.
	Subscribe(ctx context.Context, channel string, notify func(name string))
}

// After an error, a subscription reconnects with exponential backoff, doubling from
// minSubscribePause up to maxSubscribePause. The backoff is reset once a connection outlasts
// maxSubscribePause.
const (
	minSubscribePause = 10 * time.Millisecond
	maxSubscribePause = 2 * time.Second
)

const (
	// pingInterval is how long a subscription waits for a message before it sends a PING.
	pingInterval = 12 * time.Second

	// pingTimeout is how long a subscription waits for a reply before reconnecting.
	pingTimeout = 3 * time.Second

	// minHandshakeTimeout is the minimum time a subscription waits for each handshake reply. It
	// lets a client with a very short master timeout subscribe even on a busy machine.
	minHandshakeTimeout = 100 * time.Millisecond

	// refusedPause is the backoff used when the user lacks permission to subscribe. It is long
	// because only an operator can fix that.
	refusedPause = time.Minute
)

// Subscribe implements [Subscriber].
func (r *Redis) Subscribe(ctx context.Context, channel string, notify func(name string)) {
	if r.refusal != nil {
		return
	}
	go func() {
		for pause := minSubscribePause; ctx.Err() == nil; pause = min(2*pause, maxSubscribePause) {
			began := time.Now()
			err := r.receive(ctx, channel, notify)
			switch cause := CauseOf(err); {
			case cause == CauseClosed:
				notify("") // each waiter's next attempt returns the error
				return
			case cause == CauseNoRights:
				pause = refusedPause
			case time.Since(began) > maxSubscribePause:
				pause = minSubscribePause
			}
			if noConnection(err) {
				r.lookForFailover() // a sleeping waiter sends no requests that would trigger this
			}
			select {
			case <-time.After(pause/2 + rand.N(pause/2)):
			case <-ctx.Done():
			}
		}
	}()
}

// receive subscribes over a single connection and calls notify for each message until the
// connection is closed or fails. It returns the connection's error, or nil if ctx is done or
// resubscribe was called.
func (r *Redis) receive(ctx context.Context, channel string, notify func(name string)) error {
	r.mu.Lock()
	moved := r.moved
	r.mu.Unlock()
	client := r.client
	if r.single != nil {
		client = WithTimeout(r.single, r.handshakeTimeout())
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	subscription := client.Subscribe(ctx)
	if err := subscription.Subscribe(ctx, channel); err != nil {
		subscription.Close()
		return err
	}
	// After an error, go-redis would reconnect on its own, and Close would have to wait for it.
	// Passing an already canceled context prevents that.
	ended, end := context.WithCancel(ctx)
	end()
	go func() {
		select {
		case <-moved:
			cancel()
		case <-ctx.Done():
		}
		subscription.Close()
	}()
	// The timeout doubles as the loop's state: it is pingTimeout while the reply to SUBSCRIBE or
	// PING is outstanding, and pingInterval otherwise.
	for timeout, subscribed := pingTimeout, false; ; {
		message, err := subscription.ReceiveTimeout(ended, timeout)
		if subscribed && CauseOf(err) == CauseNoRights {
			err = nil // a refused PING also shows that the connection works
		}
		subscribed = true
		if timeout == pingInterval && errors.Is(err, os.ErrDeadlineExceeded) {
			timeout, err = pingTimeout, subscription.Ping(ended)
		} else {
			timeout = pingInterval
		}
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		switch m := message.(type) {
		case *redis.Subscription:
			notify("")
		case *redis.Message:
			prefix, _ := r.keyPrefix.Load().(string)
			notify(strings.TrimPrefix(m.Payload, prefix))
		}
	}
}

// handshakeTimeout returns how long a subscription waits for each reply while connecting. A limit
// is needed because not even Close can interrupt a go-redis handshake.
func (e *endpoint) handshakeTimeout() time.Duration {
	if timeout := time.Duration(e.lastTimeout.Load()); timeout > 0 {
		return min(max(handshakeTimeouts*timeout, minHandshakeTimeout), pingTimeout)
	}
	return pingTimeout
}

// resubscribe forces the subscriptions to reconnect. It returns the server that answered most
// recently.
func (r *Redis) resubscribe() Server {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.moved)
	r.moved = make(chan struct{})
	return r.server
}

// maxSeen limits both the number of cluster nodes that the client tracks and the number of extra
// queues per router.
const maxSeen = 1000

// noteServer records which server answered a batch. If requests have moved to a different server,
// it makes the subscriptions reconnect so that they follow. A cluster replies from many servers, so
// only a previously unseen one counts as a move.
func (r *Redis) noteServer(server Server) {
	if server != (Server{}) {
		r.NoteRunID(server.Value())
	}
	r.mu.Lock()
	first := r.seen == nil
	isNew := !slices.Contains(r.seen, server)
	if isNew {
		if r.single != nil || len(r.seen) == maxSeen {
			r.seen = nil
		}
		r.seen = append(r.seen, server)
	}
	r.server = server
	r.mu.Unlock()
	if isNew && !first {
		r.resubscribe()
	}
}
