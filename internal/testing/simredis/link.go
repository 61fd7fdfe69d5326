package simredis

import (
	"context"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

var (
	errRefused = &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	errReset   = &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}
)

// A Link is the network path from one machine to one server.
type Link struct {
	server   *Server
	trip     time.Duration
	faults   []*Fault
	healed   chan struct{} // closed and replaced when a fault is healed
	requests map[string]int
	traffic  Traffic
}

// A Fault describes how a link misbehaves. As with TCP, held packets are delivered later, even if
// the client has since closed its connection.
type Fault struct {
	HoldsRequests, HoldsReplies bool
	RequestDelay, ReplyDelay    time.Duration
	Refuses                     bool // resets open connections and refuses new ones
	Accepts                     bool // accepts connections even while holding packets, like a proxy
}

// NewLink returns a link to s whose round-trip time varies between 75% and 100% of trip.
func (s *Server) NewLink(trip time.Duration) *Link {
	return &Link{server: s, trip: trip, healed: make(chan struct{}), requests: map[string]int{}}
}

// Options returns options for a go-redis client that connects over the link. Unrelated options keep
// their defaults.
func (l *Link) Options() *redis.Options {
	const bufferSize = 2048
	return &redis.Options{
		Addr: l.server.addr, Dialer: l.Dial, ReadBufferSize: bufferSize, WriteBufferSize: bufferSize,
		PoolSize: 20, // the default depends on the machine

		// Maintenance notifications would trigger a DNS lookup.
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
}

// Dial connects to the server, which takes one round trip. While a fault holds packets, Dial first
// waits for it to be healed, unless Fault.Accepts is set.
func (l *Link) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	n := l.server.network
	for {
		n.mu.Lock()
		f, healed := l.fault(), l.healed
		trip := l.delay() + l.delay()
		n.mu.Unlock()
		var answer <-chan time.Time
		if f.Accepts || !f.HoldsRequests && !f.HoldsReplies {
			answer, healed = time.After(trip), nil
		}
		select {
		case <-ctx.Done():
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: ctx.Err()}
		case <-n.closed:
			return nil, errRefused
		case <-answer:
			return l.connect()
		case <-healed:
		}
	}
}

func (l *Link) connect() (net.Conn, error) {
	defer l.server.lock()()
	if l.server.down || l.fault().Refuses {
		return nil, errRefused
	}
	c := &conn{link: l, readable: make(chan struct{}, 1)}
	l.server.conns = append(l.server.conns, c)
	l.traffic.LastConnect = time.Now()
	return c, nil
}

// SetTrip sets the round-trip time.
func (l *Link) SetTrip(trip time.Duration) {
	defer l.server.lock()()
	l.trip = trip
}

// Break injects a fault that lasts until heal is called. Its delays also apply to packets already
// sent at the current instant.
func (l *Link) Break(f Fault) (heal func()) {
	defer l.server.lock()()
	l.faults = append(l.faults, &f)
	for _, c := range l.conns() {
		c.delayNewest(c.requests, f.RequestDelay)
		c.delayNewest(c.replies, f.ReplyDelay)
		if f.Refuses {
			c.reset()
		}
	}
	return func() {
		defer l.server.lock()()
		l.faults = slices.DeleteFunc(l.faults, func(other *Fault) bool { return other == &f })
		close(l.healed)
		l.healed = make(chan struct{})
		l.server.resume(l.conns())
	}
}

// Drop makes the open connections discard all further packets, like a firewall that has lost its
// state. Neither side is notified.
func (l *Link) Drop() {
	defer l.server.lock()()
	for _, c := range l.conns() {
		c.dropped = true
	}
}

// Reset resets the open connections, discarding packets in flight. Both sides are notified.
func (l *Link) Reset() {
	defer l.server.lock()()
	for _, c := range l.conns() {
		c.replies = nil
		c.reset()
	}
}

// Traffic summarizes the activity on a link.
type Traffic struct {
	Scripts     int       // number of scripts run by the server
	LastConnect time.Time // last successful dial, or first write on a connection
	LastWrite   time.Time // last write by the client
	LastReply   time.Time // last reply delivered to the client

	LastLostWrite time.Time // last client write to a connection affected by Drop
}

// Traffic returns a snapshot of the link's activity.
func (l *Link) Traffic() Traffic {
	defer l.server.lock()()
	return l.traffic
}

// Requests returns the number of script calls and GET commands that referenced key.
func (l *Link) Requests(key string) int {
	defer l.server.lock()()
	return l.requests[key]
}

func (l *Link) conns() []*conn {
	return slices.DeleteFunc(slices.Clone(l.server.conns), func(c *conn) bool { return c.link != l })
}

// fault returns the combined effect of all active faults.
func (l *Link) fault() (all Fault) {
	for _, f := range l.faults {
		all.HoldsRequests = all.HoldsRequests || f.HoldsRequests
		all.HoldsReplies = all.HoldsReplies || f.HoldsReplies
		all.Refuses = all.Refuses || f.Refuses
		all.Accepts = all.Accepts || f.Accepts
		all.RequestDelay += f.RequestDelay
		all.ReplyDelay += f.ReplyDelay
	}
	return all
}

// delay returns a random one-way latency for a packet.
func (l *Link) delay() time.Duration {
	return l.trip/2 - time.Duration(l.server.network.random.Int64N(int64(l.trip/8)+1))
}
