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

// A Subscriber is a [Master] that can wake waiting clients. This is optional, because a client also tries again after a random time.
type Subscriber interface {
	// Subscribe calls notify with the name of each lock that a message on the channel announces as released. It ends with ctx. After every
	// (re)connection it calls notify with an empty name, because a release may have been missed. notify must not block. Subscribe does not
	// wait.
	Subscribe(ctx context.Context, channel string, notify func(name string))
}

// After an error, a subscription pauses before it connects again. The pause begins with minSubscribePause and doubles each time. After a
// connection that lasted longer than maxSubscribePause, it begins with minSubscribePause again.
const (
	minSubscribePause = 10 * time.Millisecond
	maxSubscribePause = 2 * time.Second
)

const (
	// After pingInterval without a message, a subscription sends a PING. It connects again if a reply takes longer than pingTimeout.
	pingInterval = 12 * time.Second
	pingTimeout  = 3 * time.Second

	// minHandshakeTimeout lets a client with a very short master timeout subscribe on a busy machine.
	minHandshakeTimeout = 100 * time.Millisecond

	// refusedPause is the pause of a user who may not subscribe. Only an operator can change that.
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
			switch cause := CauseOf(r.receive(ctx, channel, notify)); {
			case cause == CauseClosed:
				notify("") // the next attempt of each waiter returns the error
				return
			case cause == CauseNoRights:
				pause = refusedPause
			case time.Since(began) > maxSubscribePause:
				pause = minSubscribePause
			}
			select {
			case <-time.After(pause/2 + rand.N(pause/2)):
			case <-ctx.Done():
			}
		}
	}()
}

// receive calls notify for the messages of one connection. It returns the error of the connection, or nil if the client has closed it.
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
	// After an error, go-redis would connect again by itself, and Close would have to wait for that. It cannot with a context that has ended.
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

// handshakeTimeout bounds each reply while a subscription connects. go-redis cannot be interrupted then, not even by Close.
func (e *endpoint) handshakeTimeout() time.Duration {
	if timeout := time.Duration(e.lastTimeout.Load()); timeout > 0 {
		return min(max(handshakeTimeouts*timeout, minHandshakeTimeout), pingTimeout)
	}
	return pingTimeout
}

// notePrefix compares a key before and after the client's hooks. Messages name a lock by the key that the master has got.
func (e *endpoint) notePrefix(before, after any) {
	if key, ok := after.(string); ok && key != before {
		if prefix, ok := strings.CutSuffix(key, before.(string)); ok {
			e.keyPrefix.Store(prefix)
		}
	}
}

// resubscribe makes the subscriptions connect again. It returns the server that has answered last.
func (r *Redis) resubscribe() Server {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.moved)
	r.moved = make(chan struct{})
	return r.server
}

// maxSeen bounds how many servers of a cluster the client remembers.
const maxSeen = 1000

// noteServer makes the subscriptions follow the requests to another server. In a cluster, only a new server shows a change.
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
