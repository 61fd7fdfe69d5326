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

// Subscriptions are the connections on which the masters wake this client, one for each master. They
// open with the first waiter, and close a while after the last one has gone.
type Subscriptions struct {
	// queues receives the messages.
	queues *Set

	// masters has the masters that can send messages.
	masters []transport.Subscriber

	// releaseChannels counts the open subscriptions of legacy.go.
	releaseChannels atomic.Int32

	// mu guards the fields below.
	mu checked.Mutex

	// waiters counts the callers that have called Open, and have not called Done yet.
	waiters int

	// channel is the random name of this client's channel. It is "" before the first waiter.
	channel string

	// cancel closes the connections. It is nil while they are closed.
	cancel context.CancelFunc

	// idleTimer closes the connections after the last waiter has gone.
	idleTimer timer.Timer

	// accepted counts the masters that have accepted the present subscriptions. Each opening gets a
	// new counter, so that a late message on a closed connection does not count.
	accepted *atomic.Int32
}

// NewSubscriptions returns subscriptions that pass their messages to these queues.
func NewSubscriptions(queues *Set, masters []transport.Subscriber) *Subscriptions {
	return &Subscriptions{queues: queues, masters: masters}
}

// Possible reports whether any master can send messages.
func (s *Subscriptions) Possible() bool { return len(s.masters) > 0 }

// Open adds a waiter, and opens the connections if they are closed. It returns the channel on which
// the masters wake this client, and the waiter must then call Done. It returns "" if the client is
// closed, or if random fails.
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

// receive passes a master's message to the waiter that it is for. There are three kinds of message:
//
//   - The name of a lock says that the master has handed that lock over to this client.
//   - The name with [transport.NextSuffix] says that this client is now first in line. It must poll the
//     lock if the client before it has not taken the lock in time.
//   - An empty message asks all waiters to poll, after a roll call or a new connection.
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

// Connected reports whether a quorum of the masters has accepted the subscriptions, so that a waiter
// can rely on messages.
func (s *Subscriptions) Connected() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cancel != nil && int(s.accepted.Load()) >= s.queues.need
}

// Done removes a waiter. After the last one, it starts the timer that closes the connections.
func (s *Subscriptions) Done() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiters--
	if s.waiters == 0 && !s.queues.closed() {
		s.idleTimer = s.queues.clock.AfterFunc(subscriptionIdle, s.closeIdle)
	}
}

// closeIdle closes the connections, unless a new waiter has come.
func (s *Subscriptions) closeIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiters == 0 && s.cancel != nil {
		s.cancel()
		s.cancel = nil
	}
}
