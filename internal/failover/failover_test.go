package failover

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
)

// startSentinel starts a server that names a master, and returns a function that changes that master.
func startSentinel(t *testing.T, master string) (addr string, setMaster func(string)) {
	s, err := server.NewServer("127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(s.Close)

	var named atomic.Value
	named.Store(master)
	require.NoError(t, s.Register("SENTINEL", func(p *server.Peer, _ string, _ []string) {
		p.WriteStrings(strings.Split(named.Load().(string), ":"))
	}))
	return s.Addr().String(), func(master string) { named.Store(master) }
}

// startSilentServer starts a server that accepts connections and never answers.
func startSilentServer(t *testing.T) string {
	return testnet.Serve(t, func(conn net.Conn) { io.Copy(io.Discard, conn) })
}

// newGroup returns a group with a timeout that even a busy machine does not hit.
func newGroup(sentinels ...string) *Group {
	g := &Group{MasterName: "main", Sentinels: sentinels}
	g.Dialer.Timeout = time.Hour
	return g
}

// mustReach dials the group, and checks that the connection leads to master.
func mustReach(t *testing.T, g *Group, master string) net.Conn {
	t.Helper()
	conn, err := g.Dial(testenv.Bounded(t), "tcp", "")
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	require.Equal(t, master, conn.RemoteAddr().String())
	return conn
}

func TestDialSkipsDeadAndHangingSentinelsAndLeavesNothingBehind(t *testing.T) {
	testenv.LeavesNoGoroutine(t)
	master := startSilentServer(t)
	working, _ := startSentinel(t, master)
	g := newGroup(startSilentServer(t), testnet.UnusedAddr(t), working)

	conn := mustReach(t, g, master)
	require.NoError(t, conn.Close())

	assert.Nil(t, g.watch, "the group should have stopped asking its Sentinels")
}

func TestDialNamesEachSentinelThatFails(t *testing.T) {
	g := newGroup(startSilentServer(t), testnet.UnusedAddr(t))
	g.Dialer.Timeout = 100 * time.Millisecond

	_, err := g.Dial(testenv.Bounded(t), "tcp", "")

	require.ErrorContains(t, err, g.Sentinels[0]+": no answer")
	require.ErrorContains(t, err, g.Sentinels[1])
	var failure *Error
	require.ErrorAs(t, err, &failure)
	assert.False(t, failure.Mistake, "an outage is not a mistake in the URL")
}

func TestConnectionClosesWhenMostSentinelsNameAnotherMaster(t *testing.T) {
	former, promoted := startSilentServer(t), startSilentServer(t)
	stale, _ := startSentinel(t, former)
	second, setSecond := startSentinel(t, former)
	third, setThird := startSentinel(t, former)
	g := newGroup(stale, second, third)
	g.use() // keeps the watch between the connections
	defer g.release()
	conn := mustReach(t, g, former)

	setSecond(promoted)
	setThird(promoted)

	// The former master never sends anything, so the read blocks until the group closes the connection.
	deadline, _ := testenv.Bounded(t).Deadline()
	conn.SetReadDeadline(deadline)
	_, err := conn.Read(make([]byte, 1))
	require.ErrorIs(t, err, net.ErrClosed)
	mustReach(t, g, promoted)
}

// Both addresses lead to the same server, but its certificate covers only 127.0.0.1, and not localhost.
func TestConnectAcceptsOnlyCertificatesForTheServerOrASentinel(t *testing.T) {
	pair, err := tls.LoadX509KeyPair(testnet.Certificate(t)) // for 127.0.0.1
	require.NoError(t, err)
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}})
	require.NoError(t, err)
	testnet.ServeOn(t, l, func(conn net.Conn) { io.Copy(io.Discard, conn) })
	roots := x509.NewCertPool()
	roots.AddCert(pair.Leaf)
	byIP := l.Addr().String()
	byName := strings.Replace(byIP, "127.0.0.1", "localhost", 1)

	tests := map[string]struct {
		addr, sentinel string // connect does not dial the Sentinel
		accepted       bool
	}{
		"certificate for the server": {addr: byIP, sentinel: byName, accepted: true},
		"certificate for a Sentinel": {addr: byName, sentinel: byIP, accepted: true},
		"certificate for neither":    {addr: byName, sentinel: byName, accepted: false},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			g := newGroup(test.sentinel)
			g.Dialer.TLS = func() *tls.Config { return &tls.Config{RootCAs: roots} }

			conn, err := g.connect(testenv.Bounded(t), test.addr, func(tcp *net.TCPConn) net.Conn { return tcp })

			if !test.accepted {
				assert.Error(t, err)
				return
			}
			require.NoError(t, err)
			conn.Close()
		})
	}
}

func TestApplyMarksOptionsAsBelongingToAGroup(t *testing.T) {
	g, o := newGroup("127.0.0.1:1"), new(redis.Options)

	g.Apply(o)
	client := redis.NewClient(o)
	defer client.Close()

	assert.Same(t, g, GroupBehind(t.Context(), client.Options()))
	assert.False(t, IsGroup(&redis.Options{Dialer: g.Dialer.Dial}), "options that Apply has not marked")
}

// GroupBehind calls the options' dialer with a probe address, which a group recognizes instead of dialing it. That
// must work even if the application has wrapped the dialer.
func TestGroupBehindLooksThroughAWrappedDialer(t *testing.T) {
	g, o := newGroup("127.0.0.1:1"), new(redis.Options)
	g.Apply(o)
	// This wrapper passes on neither the context nor the original error.
	o.Dialer = func(_ context.Context, _, addr string) (net.Conn, error) {
		_, err := g.Dial(context.Background(), "tcp", addr)
		return nil, errors.New(err.Error())
	}

	assert.Same(t, g, GroupBehind(t.Context(), o))
}

// A probe looks like a failed dial, so GroupBehind cancels the context as soon as it has found the group.
func TestGroupBehindStopsAWrapperThatRetries(t *testing.T) {
	g, o := newGroup("127.0.0.1:1"), new(redis.Options)
	g.Apply(o)
	dials := 0
	o.Dialer = func(ctx context.Context, network, addr string) (conn net.Conn, err error) {
		for ; dials < 10 && ctx.Err() == nil; dials++ {
			conn, err = g.Dial(ctx, network, addr)
		}
		return conn, err
	}

	found := GroupBehind(t.Context(), o)

	assert.Same(t, g, found)
	assert.Equal(t, 1, dials)
}

// If the application has replaced the group's dialer, the probe may open a connection, which must not leak.
func TestGroupBehindClosesAnotherDialersConnection(t *testing.T) {
	o := new(redis.Options)
	newGroup("127.0.0.1:1").Apply(o)
	conn, _ := net.Pipe()

	o.Dialer = func(context.Context, string, string) (net.Conn, error) { return conn, nil }

	found := GroupBehind(t.Context(), o)

	assert.Nil(t, found)
	require.ErrorIs(t, conn.SetDeadline(time.Time{}), io.ErrClosedPipe, "the connection must be closed")
}
