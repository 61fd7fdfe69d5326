package redlock

import (
	"context"
	"encoding/hex"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/leaf"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// subscriptionIdle is how long the subscriptions stay open after the last waiter has gone.
const subscriptionIdle = 10 * time.Second

// subscriptions are the connections on which the masters wake this client, one per master. They are open while there are waiters.
type subscriptions struct {
	core     *core
	queues   *queues
	masters  []transport.Subscriber
	need     int
	followed atomic.Int32

	mu        leaf.Mutex
	waiters   int
	channel   string             // random, for this client only
	cancel    context.CancelFunc // closes the connections; nil if there are none
	idleTimer timer
	accepted  *atomic.Int32 // how many masters have accepted these subscriptions
}

// open returns the channel of this client for a new waiter, which must call done. It returns "" if that fails.
func (s *subscriptions) open(random io.Reader) (channel string) {
	s.mu.Lock()
	if s.channel == "" {
		var id [8]byte
		if _, err := io.ReadFull(random, id[:]); err == nil {
			s.channel = "quorumlock:" + hex.EncodeToString(id[:])
		}
	}
	if s.channel == "" || s.core.closed() {
		s.mu.Unlock()
		return ""
	}
	s.waiters++
	s.idleTimer.stop()
	var ctx context.Context
	if s.cancel == nil {
		ctx, s.cancel = context.WithCancel(s.core.lifetime)
		s.accepted = new(atomic.Int32)
	}
	channel, accepted := s.channel, s.accepted
	s.mu.Unlock()
	if ctx != nil {
		for _, master := range s.masters {
			accept := sync.OnceFunc(func() { accepted.Add(1) })
			master.Subscribe(ctx, channel, func(message string) {
				accept()
				s.receive(message)
			})
		}
	}
	return channel
}

// receive passes the message of a master on to the waiter.
func (s *subscriptions) receive(message string) {
	name, next := strings.CutSuffix(message, transport.NextSuffix)
	trip := s.core.roundTrip()
	for _, in := range s.queues.inboxes(name) {
		if next {
			in.post(s.core.reservation(), false)
		} else {
			in.post(2*time.Millisecond+2*trip, name != "") // the other masters send theirs within this time
		}
	}
}

// connected reports whether a waiter can rely on messages.
func (s *subscriptions) connected() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cancel != nil && int(s.accepted.Load()) >= s.need
}

// done starts the timer that closes the subscriptions after the last waiter.
func (s *subscriptions) done() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiters--; s.waiters == 0 && !s.core.closed() {
		s.idleTimer = s.core.clock.AfterFunc(subscriptionIdle, s.closeIdle)
	}
}

func (s *subscriptions) closeIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiters == 0 && s.cancel != nil {
		s.cancel()
		s.cancel = nil
	}
}
