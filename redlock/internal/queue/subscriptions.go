package queue

import (
	"context"
	"encoding/hex"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/checked"
	"github.com/quorumlock/quorumlock/redlock/internal/timer"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// subscriptionIdle is how long the subscriptions stay open after the last waiter has gone.
const subscriptionIdle = 10 * time.Second

// Subscriptions are the connections on which the masters wake this client, one per master. They are open while there are waiters.
type Subscriptions struct {
	queues          *Set
	masters         []transport.Subscriber
	releaseChannels atomic.Int32

	mu        checked.Mutex
	waiters   int
	channel   string             // random, for this client only
	cancel    context.CancelFunc // closes the connections; nil if there are none
	idleTimer timer.Timer
	accepted  *atomic.Int32 // how many masters have accepted these subscriptions
}

// NewSubscriptions returns subscriptions that pass their messages to these queues.
func NewSubscriptions(queues *Set, masters []transport.Subscriber) *Subscriptions {
	return &Subscriptions{queues: queues, masters: masters}
}

// Possible reports whether any master can send messages.
func (s *Subscriptions) Possible() bool { return len(s.masters) > 0 }

// Open returns the channel of this client for a new waiter, which must call Done. It returns "" if that fails.
func (s *Subscriptions) Open(random io.Reader) (channel string) {
	s.mu.Lock()
	if s.channel == "" {
		var id [8]byte
		if _, err := io.ReadFull(random, id[:]); err == nil {
			s.channel = "quorumlock:" + hex.EncodeToString(id[:])
		}
	}
	if s.channel == "" || s.queues.closed() {
		s.mu.Unlock()
		return ""
	}
	s.waiters++
	s.idleTimer.Stop()
	var ctx context.Context
	if s.cancel == nil {
		ctx, s.cancel = context.WithCancel(s.queues.lifetime)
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
func (s *Subscriptions) receive(message string) {
	name, next := strings.CutSuffix(message, transport.NextSuffix)
	trip := s.queues.host.RoundTrip()
	for _, in := range s.queues.inboxes(name) {
		if next {
			in.Post(s.queues.host.Reservation(), false)
		} else {
			in.Post(2*time.Millisecond+2*trip, name != "") // the other masters send theirs within this time
		}
	}
}

// Connected reports whether a waiter can rely on messages.
func (s *Subscriptions) Connected() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cancel != nil && int(s.accepted.Load()) >= s.queues.need
}

// Done starts the timer that closes the subscriptions after the last waiter.
func (s *Subscriptions) Done() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiters--; s.waiters == 0 && !s.queues.closed() {
		s.idleTimer = s.queues.clock.AfterFunc(subscriptionIdle, s.closeIdle)
	}
}

func (s *Subscriptions) closeIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiters == 0 && s.cancel != nil {
		s.cancel()
		s.cancel = nil
	}
}
