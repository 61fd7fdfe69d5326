// Package proxy is plumbing of the chaos harness: it is the network between one client and one
// server. A proxy is a TCP relay on loopback that delays, holds or drops what it relays. If each
// client reaches each server through a proxy of its own, every fault affects one pair and one
// direction.
//
// A proxy relays bytes, not packets. TCP would send lost packets again; a proxy loses bytes together with their connection.
package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// Direction is one of the two directions through a Proxy.
type Direction int

const (
	Requests Direction = iota // from the client to the server
	Replies                   // from the server to the client
)

func (d Direction) String() string {
	if d == Requests {
		return "requests"
	}
	return "replies"
}

// Proxy relays connections to one server. Faults begin and end while connections are open. Bytes keep their order.
//
// A stream of bytes cannot have a gap. So a connection that has lost bytes in one direction delivers nothing more in that
// direction, and it is reset when the loss ends (Release, Heal). The client sees a broken connection, never the reply to
// another request.
type Proxy struct {
	listener *net.TCPListener
	ctx      context.Context // ends with Close
	cancel   context.CancelFunc
	running  sync.WaitGroup

	mu        sync.Mutex
	target    string
	modes     [2]mode          // by Direction
	delays    [2]time.Duration // by Direction
	lag       time.Duration    // see DelayReplication
	cut       bool
	loseReply bool // the next reply is lost, with its connection
	links     map[*link]struct{}
	stats     Stats
	counted   chan struct{} // closed at the next change of stats; nil if no caller waits for it
}

// mode is what happens to the bytes of one direction.
type mode int

const (
	pass mode = iota
	hold
	drop
)

// Traffic counts the bytes of one direction over all connections.
type Traffic struct {
	Passed    int64 // sent on, even if the receiver has gone
	Held      int64 // waiting in the proxy now, because of Hold, Delay or a receiver that does not read
	Swallowed int64 // lost, because of Drop or Cut or because the connection ended
}

// Received returns all bytes that the proxy has received.
func (t Traffic) Received() int64 { return t.Passed + t.Held + t.Swallowed }

// Stats proves that a fault took effect: that a reply was lost, or that a request is held. The proxy counts bytes as passed
// just before it sends them, so bytes that have arrived never count as held.
type Stats struct {
	Requests, Replies Traffic
	Accepted          int // connections that the client has opened
	Hung              int // of these, the connections that were opened during a cut
	Broken            int // connections that were reset by LoseReply
	Open              int // connections that are open now
}

// Of returns the traffic in one direction.
func (s *Stats) Of(dir Direction) *Traffic {
	if dir == Requests {
		return &s.Requests
	}
	return &s.Replies
}

// New starts a proxy on a free port of 127.0.0.1 that relays every connection to target, a host:port. While target refuses
// connections, the proxy resets each connection as soon as it is open.
func New(target string) (*Proxy, error) { return Listen("127.0.0.1:0", target) }

// Listen is New at a given address.
func Listen(addr, target string) (*Proxy, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("start a proxy for %s: %w", target, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &Proxy{target: target, listener: l.(*net.TCPListener), ctx: ctx, cancel: cancel, links: map[*link]struct{}{}}
	p.running.Go(p.acceptAll)
	return p, nil
}

// Addr returns the host:port that the client uses instead of the server's.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Delay delays every byte that arrives in that direction from now on. Zero ends the delay; bytes that already wait are still
// delivered at their time. It does not delay the opening of a connection.
func (p *Proxy) Delay(dir Direction, d time.Duration) {
	p.change(func() { p.delays[dir] = d })
}

// DelayReplication delays what a Redis master sends to its replicas. Unlike with Delay, the bytes that wait are lost if the master dies.
func (p *Proxy) DelayReplication(d time.Duration) { p.change(func() { p.lag = d }) }

// Hold keeps the bytes of that direction in the proxy, and the end of a connection too, until Release delivers them. A slow
// network does the same, even if the sender has long closed its connection. When about 1 MB of one connection waits, the
// proxy stops reading from it.
func (p *Proxy) Hold(dir Direction) { p.change(func() { p.modes[dir] = hold }) }

// Drop loses the bytes of that direction until Release, including the bytes that are held. New connections can still be
// opened; Cut prevents that.
func (p *Proxy) Drop(dir Direction) { p.change(func() { p.modes[dir] = drop }) }

// Release ends Hold and Drop in that direction.
func (p *Proxy) Release(dir Direction) { p.change(func() { p.modes[dir] = pass }) }

// Cut loses all packets until Heal, like a network partition: sent bytes are lost, open connections stay silent, and new
// connections hang. Neither side sees an error.
func (p *Proxy) Cut() { p.change(func() { p.cut = true }) }

// Heal ends Cut. Connections on which nothing was sent meanwhile go on; the others are reset. Hold, Drop and Delay stay as
// they were.
func (p *Proxy) Heal() { p.change(func() { p.cut = false }) }

// LoseReply loses the next reply that is not an error, and resets its connection. The client cannot know whether the server
// carried out its request. Handshakes and subscriptions pass, because their loss leaves the client in no such doubt.
func (p *Proxy) LoseReply() { p.change(func() { p.loseReply = true }) }

// Strand resets the client's end of each connection whose requests are still in the proxy. The server gets them all the same.
func (p *Proxy) Strand() {
	p.change(func() {
		for l := range p.links {
			if len(l.pipes[Requests].queue) > 0 {
				l.client.SetLinger(0)
				l.client.Close()
			}
		}
	})
}

// Redirect replaces the server by another one, and resets all open connections.
func (p *Proxy) Redirect(target string) {
	p.change(func() {
		p.target = target
		p.resetAll()
	})
}

// Stats returns the current counters.
func (p *Proxy) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stats
}

// Await waits until ok returns true for the counters, and returns them. If ctx ends or the proxy is closed first, it returns
// an error with the last counters.
func (p *Proxy) Await(ctx context.Context, ok func(Stats) bool) (Stats, error) {
	for {
		p.mu.Lock()
		s, target := p.stats, p.target
		if p.counted == nil {
			p.counted = make(chan struct{})
		}
		counted := p.counted
		p.mu.Unlock()
		if ok(s) {
			return s, nil
		}
		select {
		case <-counted:
		case <-ctx.Done():
			return s, fmt.Errorf("await traffic to %s: %w, with %+v", target, ctx.Err(), s)
		case <-p.ctx.Done():
			return s, fmt.Errorf("await traffic to %s: the proxy is closed", target)
		}
	}
}

// Close resets every connection, frees the port, and returns when all goroutines of the proxy have ended. Closing it again
// has no effect.
func (p *Proxy) Close() error {
	p.cancel()
	err := p.listener.Close()
	p.change(p.resetAll)
	p.running.Wait()
	if err != nil && !errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("close a proxy: %w", err)
	}
	return nil
}

// resetAll resets all connections. The caller holds mu.
func (p *Proxy) resetAll() {
	for l := range p.links {
		l.reset()
	}
}

// change applies one change of the faults, and resets the connections whose loss ends with it.
func (p *Proxy) change(apply func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	apply()
	for l := range p.links {
		for _, pipe := range l.pipes {
			if pipe.lost && !p.loses(pipe.dir) {
				l.reset()
			}
			pipe.changed.Broadcast()
		}
	}
}

// loses reports whether bytes of that direction are lost now. The caller holds mu.
func (p *Proxy) loses(dir Direction) bool { return p.cut || p.modes[dir] == drop }

// count returns the counters for a change, and wakes the callers of Await. The caller holds mu.
func (p *Proxy) count() *Stats {
	if p.counted != nil {
		close(p.counted)
		p.counted = nil
	}
	return &p.stats
}
