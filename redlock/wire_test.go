package redlock_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

// This file has no tests. It has three helpers that sit between a client and its servers: a relay counts and
// closes connections, a recorder counts commands, and a virtualNetwork delays or drops replies in virtual time.

// A relay passes connections on to a master. It counts and closes them, which an embedded master cannot.
type relay struct {
	addr string
	open sync.Map // of net.Conn
}

// startRelay starts a relay that asks target for the master of each new connection.
func startRelay(t testing.TB, target func() string) *relay {
	r := new(relay)
	r.addr = testnet.Serve(t, func(conn net.Conn) {
		r.open.Store(conn, nil)
		defer r.open.Delete(conn)
		testnet.RelayTo(target())(conn)
	})
	return r
}

// connections returns the number of open connections.
func (r *relay) connections() (n int) {
	for range r.open.Range {
		n++
	}
	return n
}

// disconnect closes the connections as a server does. A proxy would reset them, which gives the client another error.
func (r *relay) disconnect() {
	for conn := range r.open.Range {
		conn.(net.Conn).Close()
	}
}

// A recorder keeps what a client sends on the connections that dial opens.
type recorder struct {
	mu   sync.Mutex
	sent []*bytes.Buffer // by connection
}

// dial is a go-redis Dialer whose connections are recorded.
func (r *recorder) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	sent := new(bytes.Buffer)
	r.sent = append(r.sent, sent)
	return recordedConn{Conn: conn, mu: &r.mu, sent: sent}, nil
}

// count returns how often the client has sent a command.
func (r *recorder) count(command string) (n int) {
	// In RESP, a command starts with the number of its words and the length of its name.
	start := regexp.MustCompile(`\*\d+\r\n\$\d+\r\n(?i:` + command + `)\r\n`)

	r.mu.Lock()
	defer r.mu.Unlock()
	for _, sent := range r.sent {
		n += len(start.FindAllIndex(sent.Bytes(), -1))
	}
	return n
}

// A recordedConn copies everything that is written to it into sent.
type recordedConn struct {
	net.Conn
	mu   *sync.Mutex
	sent *bytes.Buffer
}

func (c recordedConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	c.sent.Write(p)
	c.mu.Unlock()
	return c.Conn.Write(p)
}

// A virtualNetwork connects the clients in a synctest bubble to real servers. Virtual time stands still while a
// server works, so only a stalled server misses a timeout, however busy the machine is. A client must not wait for
// a lock, because its subscription would stop the time. It must not wait for a connection of its pool either,
// because go-redis would reuse that timer outside the bubble.
type virtualNetwork struct {
	t       *testing.T
	trip    time.Duration // the round-trip time
	dials   atomic.Int64
	stalled sync.Map // of addresses
}

// inVirtualTime runs a test in a synctest bubble. The test prepares its masters before, and reads them afterward.
func inVirtualTime(t *testing.T, test func(*testing.T, *virtualNetwork)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(10 * long) }) // outlasts every timeout, so that all connections end
		test(t, &virtualNetwork{t: t})
	})
}

// stall loses the replies of these servers, and ends the stall of all others.
func (n *virtualNetwork) stall(addrs ...string) {
	n.stalled.Clear()
	for _, addr := range addrs {
		n.stalled.Store(addr, nil)
	}
}

// endStall lets all servers reply again.
func (n *virtualNetwork) endStall() { n.stalled.Clear() }

// options returns the options that Connect would use for a server, with the network's dialer.
func (n *virtualNetwork) options(addr string) redis.Options {
	o, err := redlock.ParseURL("redis://" + addr)
	require.NoError(n.t, err)
	o.Dialer = n.dial
	return *o
}

// clients returns a go-redis client for each address.
func (n *virtualNetwork) clients(addrs ...string) (clients []redis.UniversalClient) {
	for _, addr := range addrs {
		clients = append(clients, open(n.t, n.options(addr)))
	}
	return clients
}

// client returns a lock client on the bubble's clock.
func (n *virtualNetwork) client(masters []redis.UniversalClient, opts ...redlock.Option) *redlock.Client {
	return newClient(n.t, masters, append(opts, redlock.WithClock(clock.Runtime()))...)
}

// dial is a go-redis Dialer whose connections have the round-trip time, and can be stalled.
func (n *virtualNetwork) dial(_ context.Context, network, addr string) (net.Conn, error) {
	n.dials.Add(1)
	server, err := net.Dial(network, addr)
	if err != nil {
		return nil, err
	}

	silent, _ := net.Pipe() // nothing writes to the other end, so a read blocks until its deadline
	stalled := func() bool {
		_, ok := n.stalled.Load(addr)
		return ok
	}
	return &virtualConn{Conn: silent, server: &distantConn{Conn: server, trip: n.trip}, stalled: stalled}, nil
}

// A virtualConn reads from a silent pipe while its server is stalled. Only that pipe has the deadlines, which are
// in virtual time.
type virtualConn struct {
	net.Conn
	server  net.Conn
	stalled func() bool
}

func (c *virtualConn) Write(data []byte) (int, error) { return c.server.Write(data) }
func (c *virtualConn) Close() error                   { return errors.Join(c.Conn.Close(), c.server.Close()) }

func (c *virtualConn) Read(data []byte) (int, error) {
	if c.stalled() {
		return c.Conn.Read(data)
	}
	return c.server.Read(data)
}
