// Package proxy simulates an unreliable network between one client and one server. It is an
// implementation detail of the chaos harness.
//
// A proxy is a loopback TCP relay that can delay, hold or drop traffic. Giving each client-server
// pair its own proxy lets a fault target a single pair and direction.
//
// A proxy relays bytes, not packets. Whereas TCP would retransmit lost packets, a proxy that drops
// bytes also breaks their connection.
package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// A Direction is the direction in which traffic flows through a [Proxy].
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

// A Proxy relays connections to one server. Faults can be injected and lifted while connections are
// open. Bytes are never reordered.
//
// A byte stream cannot have gaps, so once a connection has dropped bytes in one direction, it
// delivers nothing more in that direction and is reset when [Proxy.Release] or [Proxy.Heal] lifts
// the fault. The client sees a broken connection, never the reply to a different request.
type Proxy struct {
	listener *net.TCPListener
	ctx      context.Context // canceled by Close
	cancel   context.CancelFunc
	running  sync.WaitGroup

	mu        sync.Mutex
	target    string
	modes     [2]mode          // indexed by Direction
	delays    [2]time.Duration // indexed by Direction
	lag       time.Duration    // see DelayReplication
	cut       bool
	loseReply bool // drop the next reply and reset its connection
	links     map[*link]struct{}
	stats     Stats
	counted   chan struct{} // closed when stats next changes; nil if there are no waiters
}

// A mode determines how traffic in one direction is treated.
type mode int

const (
	pass mode = iota
	hold
	drop
)

// Traffic holds the byte counts for one direction, summed over all connections.
type Traffic struct {
	Passed    int64 // forwarded, even if the receiver had disconnected
	Held      int64 // currently queued, due to Hold, Delay or a receiver that is not reading
	Swallowed int64 // discarded, due to Drop, Cut or a closed connection
}

// Received returns the total number of bytes the proxy has received.
func (t Traffic) Received() int64 { return t.Passed + t.Held + t.Swallowed }

// Stats holds counters for verifying that a fault took effect, for example that a reply was dropped
// or a request is being held. Bytes are counted as passed just before they are sent, so bytes that
// have already arrived never show up as held.
type Stats struct {
	Requests, Replies Traffic
	Accepted          int // connections opened by the client
	Hung              int // subset of Accepted opened during a partition
	Broken            int // connections reset by LoseReply
	Open              int // connections currently open
}

// Of returns the traffic in one direction.
func (s *Stats) Of(dir Direction) *Traffic {
	if dir == Requests {
		return &s.Requests
	}
	return &s.Replies
}

// New starts a proxy on a free port on 127.0.0.1 that relays connections to target, a host:port. If
// target refuses a connection, the proxy resets the client's connection right after accepting it.
func New(target string) (*Proxy, error) { return Listen("127.0.0.1:0", target) }

// Listen is like [New] but listens on addr.
func Listen(addr, target string) (*Proxy, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("start a proxy for %s: %w", target, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &Proxy{target: target, listener: l.(*net.TCPListener), ctx: ctx, cancel: cancel, links: map[*link]struct{}{}}
	p.running.Go(func() { AcceptAll(p.listener.AcceptTCP, p.accept) })
	return p, nil
}

// Addr returns the host:port that the client uses instead of the server's.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Delay delays all subsequent traffic in direction dir by d. A zero d removes the delay, but bytes
// already queued keep their delivery time. Connection setup is not delayed.
func (p *Proxy) Delay(dir Direction, d time.Duration) {
	p.change(func() { p.delays[dir] = d })
}

// DelayReplication delays a Redis master's replication stream by d. Unlike with [Proxy.Delay],
// queued bytes are lost if the master dies.
func (p *Proxy) DelayReplication(d time.Duration) { p.change(func() { p.lag = d }) }

// Hold queues traffic in direction dir, including connection closes, until [Proxy.Release] is
// called. As on a slow network, the bytes are delivered even if the sender closed its connection
// long ago. The proxy stops reading from a connection once about 1 MB is queued.
func (p *Proxy) Hold(dir Direction) { p.change(func() { p.modes[dir] = hold }) }

// Drop discards traffic in direction dir, including any held bytes, until [Proxy.Release] is
// called. Unlike [Proxy.Cut], it still allows new connections.
func (p *Proxy) Drop(dir Direction) { p.change(func() { p.modes[dir] = drop }) }

// Release undoes Hold and Drop in direction dir.
func (p *Proxy) Release(dir Direction) { p.change(func() { p.modes[dir] = pass }) }

// Cut simulates a network partition until [Proxy.Heal] is called: all traffic is dropped, open
// connections go silent, and new connections hang. Neither side sees an error.
func (p *Proxy) Cut() { p.change(func() { p.cut = true }) }

// Heal undoes Cut. Connections that were idle throughout the partition survive; the others are
// reset. Hold, Drop and Delay remain in effect.
func (p *Proxy) Heal() { p.change(func() { p.cut = false }) }

// LoseReply drops the next non-error reply and resets its connection, so the client cannot tell
// whether the server executed the request. Handshake and subscription replies are let through,
// since losing them would create no such ambiguity.
func (p *Proxy) LoseReply() { p.change(func() { p.loseReply = true }) }

// Strand resets the client side of every connection that has requests queued in the proxy. The
// requests are still delivered to the server.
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

// Redirect points the proxy at a different server and resets all open connections.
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

// Await waits until the counters satisfy ok and returns them. If ctx is done or the proxy is closed
// first, it returns the latest counters and an error.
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

// Close resets all connections, releases the port and waits for the proxy's goroutines to exit.
// Subsequent calls have no effect.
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

// resetAll resets all connections. p.mu must be held.
func (p *Proxy) resetAll() {
	for l := range p.links {
		l.reset()
	}
}

// change calls apply with p.mu held to update the faults. It then resets any connection that lost
// bytes to a fault that is no longer active.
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

// loses reports whether traffic in direction dir is being dropped. p.mu must be held.
func (p *Proxy) loses(dir Direction) bool { return p.cut || p.modes[dir] == drop }

// count returns the counters for updating and wakes any callers of Await. p.mu must be held.
func (p *Proxy) count() *Stats {
	if p.counted != nil {
		close(p.counted)
		p.counted = nil
	}
	return &p.stats
}
