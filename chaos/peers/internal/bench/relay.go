package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"sync/atomic"
	"time"
)

// A relay is a child process running [Relay]. If it shared a process with the contenders, their
// goroutines would inflate its delays.
type relay struct{ *program[string] }

type linkRequest struct {
	Target    string
	RoundTrip time.Duration
}

// link sets the round-trip time to target and returns the address to dial to get that delay.
func (r relay) link(ctx context.Context, target string, ms float64) (string, error) {
	return r.ask(ctx, linkRequest{target, time.Duration(ms * float64(time.Millisecond))})
}

func (r relay) links(ctx context.Context, targets []string, ms []float64) (addrs []string, err error) {
	addrs = make([]string, len(targets))
	for i, target := range targets {
		if addrs[i], err = r.link(ctx, target, ms[i]); err != nil {
			return nil, err
		}
	}
	return addrs, nil
}

// Relay simulates the network for [Compare]. It creates and updates links as requested until in
// reaches EOF. Unlike the harness's proxy, it injects no faults, keeps delays accurate to a
// fraction of a millisecond, and also delays connection setup.
func Relay(in io.Reader, out io.Writer) error {
	var listeners closers
	defer listeners.close()
	links := map[string]*link{}
	for requests := json.NewDecoder(in); requests.More(); {
		var r linkRequest
		if err := requests.Decode(&r); err != nil {
			return err
		}
		l := links[r.Target]
		if l == nil {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				return err
			}
			listeners.add(listener.Close)
			l = &link{Listener: listener, target: r.Target}
			links[r.Target] = l
			go l.acceptAll()
		}
		l.roundTrip.Store(int64(r.RoundTrip))
		if err := json.NewEncoder(out).Encode(l.Addr().String()); err != nil {
			return err
		}
	}
	return nil
}

// A link delays one server's replies by a full round trip, which takes half as many timers as
// delaying each direction.
type link struct {
	net.Listener
	target    string
	roundTrip atomic.Int64
}

func (l *link) due() time.Time { return time.Now().Add(time.Duration(l.roundTrip.Load())) }

func (l *link) acceptAll() {
	defer l.Close()
	for {
		client, err := l.Accept()
		if err != nil {
			return
		}
		go l.serve(client)
	}
}

// serve relays one connection. On any failure it closes the connection so that the client reports
// an error.
func (l *link) serve(client net.Conn) {
	defer client.Close()
	timer, err := newTimer()
	if err != nil {
		return
	}
	defer timer.close()
	if timer.sleepUntil(l.due()) != nil { // simulate the TCP handshake
		return
	}
	server, err := net.Dial("tcp", l.target)
	if err != nil {
		return
	}
	go func() {
		defer server.Close()
		readEach(client, func(request []byte) { server.Write(request) })
	}()
	type reply struct {
		bytes []byte
		due   time.Time
	}
	inFlight := make(chan reply, 512)
	go func() {
		defer close(inFlight)
		readEach(server, func(b []byte) { inFlight <- reply{bytes.Clone(b), l.due()} })
	}()
	// Keep draining after a failure, so that the goroutine above cannot block on a full channel.
	for r := range inFlight {
		if timer.sleepUntil(r.due) != nil {
			client.Close()
		}
		client.Write(r.bytes)
	}
}

// readEach calls pass with the data from each read until conn is closed or fails.
func readEach(conn net.Conn, pass func([]byte)) {
	buffer := make([]byte, 16<<10)
	for {
		n, err := conn.Read(buffer)
		if err != nil {
			return
		}
		pass(buffer[:n])
	}
}
