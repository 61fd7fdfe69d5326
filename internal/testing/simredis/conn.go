package simredis

import (
	"bytes"
	"net"
	"os"
	"slices"
	"time"
)

// A conn holds both sides of a connection. Its exported methods implement [net.Conn] for the client
// side.
type conn struct {
	link              *Link
	requests, replies []packet // in flight
	dropped           bool

	// Client side.
	written  bool
	untapped []byte // partially written command, not yet reported to the tap
	unread   []byte
	err      error // returned once unread is drained
	closed   bool
	deadline time.Time
	readable chan struct{}

	// Server side.
	unparsed []byte
	resp3    bool
	channels []string
	ended    bool
}

// A packet is data in flight. A packet with nil data closes the connection.
type packet struct {
	sent, due time.Time
	data      []byte
}

func (c *conn) Read(p []byte) (int, error) {
	for {
		unlock := c.link.server.lock()
		n := copy(p, c.unread)
		c.unread = c.unread[n:]
		err, deadline := c.err, c.deadline
		unlock()
		switch {
		case n > 0:
			return n, nil
		case err != nil:
			return 0, err
		case deadline.IsZero():
			<-c.readable
		case !time.Now().Before(deadline):
			return 0, &net.OpError{Op: "read", Net: "tcp", Err: os.ErrDeadlineExceeded}
		default:
			timer := time.NewTimer(time.Until(deadline))
			select {
			case <-c.readable:
			case <-timer.C:
			}
			timer.Stop()
		}
	}
}

func (c *conn) Write(p []byte) (int, error) {
	defer c.link.server.lock()()
	if c.err != nil {
		return 0, c.err
	}
	if len(p) > 0 {
		c.link.traffic.LastWrite = time.Now()
		if !c.written { // go-redis may start the handshake long after dialing
			c.written = true
			c.link.traffic.LastConnect = time.Now()
		}
		if c.dropped {
			c.link.traffic.LastLostWrite = time.Now()
		}
		c.send(&c.requests, bytes.Clone(p), c.link.fault().RequestDelay)
		c.tapWritten(p)
	}
	return len(p), nil
}

// tapWritten reports each command completed by p to the server's tap.
func (c *conn) tapWritten(p []byte) {
	tap := c.link.server.tap
	if tap == nil {
		return
	}
	c.untapped = append(c.untapped, p...)
	if c.untapped[0] != '*' { // not RESP; a check of the masters may probe for TLS
		c.untapped = nil
	}
	for words, rest := parseCommand(c.untapped); words != nil; words, rest = parseCommand(rest) {
		c.untapped = rest
		tap(c.link, words, false)
	}
}

func (c *conn) Close() error {
	defer c.link.server.lock()()
	if !c.closed {
		c.closed, c.unread = true, nil
		c.fail(net.ErrClosed)
		c.send(&c.requests, nil, c.link.fault().RequestDelay)
	}
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	defer c.link.server.lock()()
	c.deadline = t
	signal(c.readable)
	return nil
}

func (c *conn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *conn) SetWriteDeadline(time.Time) error { return nil }
func (c *conn) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (c *conn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }

// fail shuts down the client side with err.
func (c *conn) fail(err error) {
	c.err = err
	signal(c.readable)
}

// reset closes the server side. The client sees the reset after any replies still in flight.
func (c *conn) reset() {
	c.ended, c.requests = true, nil
	c.link.server.conns = slices.DeleteFunc(c.link.server.conns, func(other *conn) bool { return other == c })
	c.send(&c.replies, nil, 0)
}

func (c *conn) reply(value any) {
	c.send(&c.replies, appendReply(nil, value, c.resp3), c.link.fault().ReplyDelay)
}

// send appends data to packets and schedules its delivery after the link's latency plus extra. A
// connection affected by [Link.Drop] discards the data.
func (c *conn) send(packets *[]packet, data []byte, extra time.Duration) {
	if c.dropped {
		return
	}
	due := time.Now().Add(c.link.delay() + extra)
	*packets = append(*packets, packet{time.Now(), due, data})
	c.link.server.network.at(due, c.deliver)
}

// delayNewest adds extra delay to the packets sent at the current instant.
func (c *conn) delayNewest(packets []packet, extra time.Duration) {
	for i := range packets {
		if p := &packets[i]; extra > 0 && p.sent.Equal(time.Now()) {
			p.due = p.due.Add(extra)
			c.link.server.network.at(p.due, c.deliver)
		}
	}
}

// deliver delivers the packets that are due, in order.
func (c *conn) deliver() {
	if c.dropped {
		return
	}
	fault, now := c.link.fault(), time.Now()
	for len(c.requests) > 0 && !c.requests[0].due.After(now) {
		if fault.HoldsRequests || c.link.server.stalled() || c.ended {
			break
		}
		data := c.requests[0].data
		c.requests = c.requests[1:]
		if data == nil {
			c.reset()
		} else {
			c.serve(data)
		}
	}
	for len(c.replies) > 0 && !c.replies[0].due.After(now) && c.err == nil {
		data := c.replies[0].data
		if fault.HoldsReplies && data != nil {
			break
		}
		c.replies = c.replies[1:]
		if data == nil {
			c.fail(errReset)
			break
		}
		c.unread = append(c.unread, data...)
		c.link.traffic.LastReply = now
		signal(c.readable)
	}
}

// serve buffers data and executes every complete command.
func (c *conn) serve(data []byte) {
	var replies []byte
	c.unparsed = append(c.unparsed, data...)
	if c.unparsed[0] != '*' { // not RESP; a check of the masters may probe for TLS
		c.reset()
		return
	}
	for words, rest := parseCommand(c.unparsed); words != nil; words, rest = parseCommand(rest) {
		c.unparsed = rest
		value := c.link.server.run(c, words)
		replies = appendReply(replies, value, c.resp3)
		if tap := c.link.server.tap; tap != nil {
			tap(c.link, words, true)
		}
	}
	if replies != nil {
		c.send(&c.replies, replies, c.link.fault().ReplyDelay)
	}
}
