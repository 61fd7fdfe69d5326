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

// A Subscriber is a [Master] that can wake waiting clients with messages. A master need not
// implement this interface, because a waiting client also tries again after a random time.
type Subscriber interface {
	// Subscribe listens on a channel in the background until ctx ends, and calls notify with each
	// message. Usually a message is the name of a lock that the master has handed over to this
	// client. After every (re)connection, Subscribe calls notify with an empty name, because a
	// message may have been missed. notify must not block.
	Subscribe(ctx context.Context, channel string, notify func(name string))
}

// After an error, a subscription pauses before it connects again. The pause begins with
// minSubscribePause and doubles each time. After a connection that lasted longer than
// maxSubscribePause, it begins with minSubscribePause again.
const (
	minSubscribePause = 10 * time.Millisecond
	maxSubscribePause = 2 * time.Second
)

const (
	// pingInterval is how long a subscription waits for a message before it sends a PING.
	pingInterval = 12 * time.Second

	// pingTimeout is how long a subscription waits for a reply before it connects again.
	pingTimeout = 3 * time.Second

	// minHandshakeTimeout is the least time that a subscription waits for each reply of its
	// handshake. It lets a client with a very short master timeout subscribe on a busy machine.
	minHandshakeTimeout = 100 * time.Millisecond

	// refusedPause is the pause before the next attempt if the user may not subscribe. It is long,
	// because only an operator can grant the right.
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
				notify("") // the next attempt of each waiter returns the error
				return
			case cause == CauseNoRights:
				pause = refusedPause
			case time.Since(began) > maxSubscribePause:
				pause = minSubscribePause
			}
			if noConnection(err) {
				r.lookForFailover() // a sleeping waiter sends no request that would do this
			}
			select {
			case <-time.After(pause/2 + rand.N(pause/2)):
			case <-ctx.Done():
			}
		}
	}()
}

// receive subscribes over one connection, and calls notify for its messages until the connection
// ends. It returns the error of the connection, or nil if ctx has ended or resubscribe was called.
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
	// After an error, go-redis would connect again by itself, and Close would have to wait for
	// that. It cannot with a context that has ended.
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

// handshakeTimeout returns how long a subscription waits for each reply while it connects. The wait
// needs a limit, because not even Close can interrupt go-redis during a handshake.
func (e *endpoint) handshakeTimeout() time.Duration {
	if timeout := time.Duration(e.lastTimeout.Load()); timeout > 0 {
		return min(max(handshakeTimeouts*timeout, minHandshakeTimeout), pingTimeout)
	}
	return pingTimeout
}

// resubscribe makes the subscriptions connect again. It returns the server that has answered last.
func (r *Redis) resubscribe() Server {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.moved)
	r.moved = make(chan struct{})
	return r.server
}

// maxSeen bounds how many servers of a cluster the client remembers, and how many extra queues a
// router keeps.
const maxSeen = 1000

// noteServer records the server that has answered a batch. If the requests have moved to another
// server, it makes the subscriptions connect again, so that they follow. A cluster answers from
// many servers, so there only a server that was never seen before counts as a move.
func (r *Redis) noteServer(server Server) {
	if server != (Server{}) {
		r.NoteRunID(server.Value())
	}
	r.mu.Lock()
	first, isNew := r.seen == nil, !slices.Contains(r.seen, server)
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
