package redlock

import (
	"context"
	"encoding/hex"
	"io"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/leaf"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// subscriptionIdle is how long the subscriptions stay open after the last waiter has gone.
const subscriptionIdle = 10 * time.Second

// subscriptions are the connections on which the masters wake this client, one per master. The client opens them for its first waiter.
type subscriptions struct {
	mu            leaf.Mutex
	waiters       int
	channel       string             // random, for this client only
	cancel        context.CancelFunc // closes the connections; nil if there are none
	stopIdleTimer func() bool        // stops the timer that calls closeIdle
}

// A waitRegistration is the entry of this client in each master's list of clients that wait for a lock.
type waitRegistration struct {
	client   *Client
	name     string
	settings *settings
	ticket   string
}

// registerWaiter opens the subscriptions for the caller at the front of a queue. It returns nil if the masters cannot wake the client.
// The caller must call renew after each failed attempt.
func (c *Client) registerWaiter(name string, s *settings) *waitRegistration {
	subs := &c.subscriptions
	subs.mu.Lock()
	defer subs.mu.Unlock()
	if len(c.subscribers) == 0 || c.core.lifetime.Err() != nil {
		return nil
	}
	if subs.channel == "" {
		var id [8]byte
		if _, err := io.ReadFull(s.random, id[:]); err != nil {
			return nil
		}
		subs.channel = "quorumlock:" + hex.EncodeToString(id[:])
	}
	subs.waiters++
	if subs.stopIdleTimer != nil {
		subs.stopIdleTimer()
		subs.stopIdleTimer = nil
	}
	if subs.cancel == nil {
		ctx, end := context.WithCancel(c.core.lifetime)
		subs.cancel = end
		for _, master := range c.subscribers {
			master.Subscribe(ctx, subs.channel, c.queues.notify)
		}
	}
	return &waitRegistration{c, name, s, transport.Ticket(s.clock.Now().Wall.UnixMicro(), subs.channel)}
}

// renew adds the client to the lists of all masters on which it is missing. If a release has removed it, it gets its old place back.
func (w *waitRegistration) renew() {
	if w != nil {
		w.send(transport.OpWait)
	}
}

// cancel removes the client from the lists of all masters. After the last waiter, it starts the timer that closes the subscriptions.
func (w *waitRegistration) cancel() {
	if w == nil {
		return
	}
	w.send(transport.OpLeave)
	subs := &w.client.subscriptions
	subs.mu.Lock()
	defer subs.mu.Unlock()
	if subs.waiters--; subs.waiters == 0 && subs.cancel != nil {
		subs.stopIdleTimer = w.settings.clock.AfterFunc(subscriptionIdle, subs.closeIdle)
	}
}

func (subs *subscriptions) closeIdle() {
	subs.mu.Lock()
	defer subs.mu.Unlock()
	if subs.waiters == 0 && subs.cancel != nil {
		subs.cancel()
		subs.cancel = nil
	}
}

func (w *waitRegistration) send(op transport.Op) {
	c := w.client
	r := &waitReplies{waitRegistration: w}
	for range c.core.masters.Len() {
		c.core.beginWork()
	}
	c.core.masters.Send(&transport.Request{Op: op, Name: w.name, Value: w.ticket, Timeout: w.settings.nodeTimeout}, r)
}

// waitReplies counts the replies to one wait request.
type waitReplies struct {
	*waitRegistration
	freeMasters atomic.Int32
}

// Receive implements [transport.Receiver]. If the lock is free on a quorum, it was released before the client was on the lists. No
// message will come then, so Receive ends the pause.
func (r *waitReplies) Receive(_ int, reply transport.Reply) {
	if reply.Err == nil && reply.Status == transport.Gone && int(r.freeMasters.Add(1)) == r.settings.need {
		r.client.queues.notify(r.name)
	}
	r.client.core.endWork()
}
