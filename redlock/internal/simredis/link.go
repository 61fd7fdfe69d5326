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

// A Link is the way from one machine to one server.
type Link struct {
	server   *Server
	trip     time.Duration
	faults   []*Fault
	healed   chan struct{} // closed and replaced when a fault ends
	requests map[string]int
	traffic  Traffic
}

// A Fault is what is wrong with a link. As in TCP, a packet that is held up arrives later, even if the client has closed its connection.
type Fault struct {
	HoldsRequests, HoldsReplies bool
	RequestDelay, ReplyDelay    time.Duration
	Refuses                     bool // resets the open connections, and refuses new ones
	Accepts                     bool // new connections even while it holds packets, as a proxy does
}

// NewLink returns a link whose round trips take from three quarters of trip to all of it.
func (s *Server) NewLink(trip time.Duration) *Link {
	return &Link{server: s, trip: trip, healed: make(chan struct{}), requests: map[string]int{}}
}

// Options returns the options of a go-redis client that uses the link. The others have their defaults.
func (l *Link) Options() *redis.Options {
	const bufferSize = 2048
	return &redis.Options{
		Addr: l.server.addr, Dialer: l.Dial, ReadBufferSize: bufferSize, WriteBufferSize: bufferSize,
		PoolSize: 20, // the default depends on the machine

		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}, // they would ask a name server
	}
}

// Dial takes a round trip.
func (l *Link) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	n := l.server.network
	for {
		n.mu.Lock()
		f, healed, trip := l.fault(), l.healed, l.delay()+l.delay()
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
	l.server.conns, l.traffic.LastConnect = append(l.server.conns, c), time.Now()
	return c, nil
}

// SetTrip changes the round trip.
func (l *Link) SetTrip(trip time.Duration) {
	defer l.server.lock()()
	l.trip = trip
}

// Break adds a fault, until heal is called. It also delays the packets that were sent at this moment.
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

// Drop makes the open connections lose all packets from now on, as a firewall does that has lost its state. Neither side notices.
func (l *Link) Drop() {
	defer l.server.lock()()
	for _, c := range l.conns() {
		c.dropped = true
	}
}

// Reset ends the open connections, and loses the packets that are on their way. Both sides notice.
func (l *Link) Reset() {
	defer l.server.lock()()
	for _, c := range l.conns() {
		c.replies = nil
		c.reset()
	}
}

// Traffic is what has crossed a link.
type Traffic struct {
	Scripts     int       // that the server has run
	LastConnect time.Time // a dial that has succeeded, or the first write to a connection
	LastWrite   time.Time // of the client
	LastReply   time.Time // that has reached the client

	LastLostWrite time.Time // of the client, to a connection that Drop has killed
}

func (l *Link) Traffic() Traffic {
	defer l.server.lock()()
	return l.traffic
}

// Requests returns how many scripts and reads have named a key.
func (l *Link) Requests(key string) int {
	defer l.server.lock()()
	return l.requests[key]
}

func (l *Link) conns() []*conn {
	return slices.DeleteFunc(slices.Clone(l.server.conns), func(c *conn) bool { return c.link != l })
}

// fault returns all present faults as one.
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

// delay draws the time of one packet.
func (l *Link) delay() time.Duration {
	return l.trip/2 - time.Duration(l.server.network.random.Int64N(int64(l.trip/8)+1))
}
