package proxy

import (
	"errors"
	"net"
	"regexp"
	"sync"
	"time"
)

// A link is a single connection through a Proxy. The link and its pipes are guarded by proxy.mu.
type link struct {
	proxy          *Proxy
	client, server *net.TCPConn // server is nil until dialed; a link that hangs never dials
	pipes          [2]pipe      // indexed by Direction
	ended          bool
	lastRequest    []byte // most recently delivered request
	replicates     bool   // the client is a replica
}

// controlCommand matches Redis handshake, keepalive and subscription commands.
var controlCommand = regexp.MustCompile(`(?i)^\*\d+\r\n\$\d+\r\n(hello|auth|select|client|ping|[ps]?(un)?subscribe)\r\n`)

// psync matches the command a replica sends to start the replication stream.
var psync = regexp.MustCompile(`^\*\d+\r\n\$5\r\nPSYNC\r\n`)

// isResult reports whether reply is the result of a regular command, as opposed to an error, a
// handshake reply or a published message.
func (l *link) isResult(reply []byte) bool {
	const isError = '-'
	return reply[0] != isError && !controlCommand.Match(l.lastRequest)
}

// AcceptAll passes each connection from a listener's accept method to handle, until the listener is
// closed. It retries after temporary errors, such as running out of file descriptors.
func AcceptAll[C net.Conn](accept func() (C, error), handle func(C)) {
	for {
		conn, err := accept()
		switch {
		case err == nil:
			handle(conn)
		case errors.Is(err, net.ErrClosed):
			return
		default:
			time.Sleep(10 * time.Millisecond)
		}
	}
}

// accept creates a link for conn and relays it in the background. A connection accepted during a
// partition hangs without reaching the server.
func (p *Proxy) accept(conn *net.TCPConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil {
		conn.Close()
		return
	}
	l := &link{proxy: p, client: conn}
	for dir := range l.pipes {
		l.pipes[dir] = pipe{link: l, dir: Direction(dir), changed: sync.NewCond(&p.mu)}
	}
	p.links[l] = struct{}{}
	p.count().Accepted++
	p.count().Open++
	hangs, target := p.cut, p.target
	if hangs {
		l.pipes[Requests].lost = true // as if the SYN had been dropped
		p.count().Hung++
	}
	p.running.Go(func() {
		var replying sync.WaitGroup
		if !hangs && l.connect(target) {
			replying.Go(func() { l.pipes[Replies].run(l.server, l.client) })
		}
		l.pipes[Requests].run(l.client, l.server)
		replying.Wait()
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.links, l)
		p.count().Open--
	})
}

// connect dials the server and reports whether the link is still open. If the dial fails, it resets
// the link.
func (l *link) connect(target string) bool {
	conn, err := new(net.Dialer).DialContext(l.proxy.ctx, "tcp", target)
	l.proxy.mu.Lock()
	defer l.proxy.mu.Unlock()
	switch {
	case err != nil:
		l.reset()
	case l.ended:
		conn.Close()
	default:
		l.server = conn.(*net.TCPConn)
	}
	return !l.ended
}

// close closes both connections gracefully, so data already written is still delivered. l.proxy.mu
// must be held.
func (l *link) close() {
	l.ended = true
	l.client.Close()
	if l.server != nil {
		l.server.Close()
	}
	l.pipes[Requests].changed.Broadcast()
	l.pipes[Replies].changed.Broadcast()
}

// reset aborts both connections, so that their peers see an error. l.proxy.mu must be held.
func (l *link) reset() {
	l.client.SetLinger(0)
	if l.server != nil {
		l.server.SetLinger(0)
	}
	l.close()
}
