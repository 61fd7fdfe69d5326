package proxy_test

import (
	"context"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/internal/testing/kindstest"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// startProxy starts a proxy in front of target, and checks the test for goroutine leaks.
func startProxy(t *testing.T, target string) *proxy.Proxy {
	t.Helper()
	testenv.LeavesNoGoroutine(t)
	p, err := proxy.New(target)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	return p
}

// startServer starts a listener behind a proxy.
func startServer(t *testing.T) (*proxy.Proxy, net.Listener) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return startProxy(t, l.Addr().String()), l
}

// dial opens a connection, and closes it after the test.
func dial(t *testing.T, addr string) *net.TCPConn {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn.(*net.TCPConn)
}

// dialThrough opens a connection through p and returns both of its ends.
func dialThrough(t *testing.T, p *proxy.Proxy, l net.Listener) (client, server *net.TCPConn) {
	t.Helper()
	client = dial(t, p.Addr())
	conn, err := l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return client, conn.(*net.TCPConn)
}

// startConnection opens a connection through a new proxy.
func startConnection(t *testing.T) (p *proxy.Proxy, client, server *net.TCPConn) {
	t.Helper()
	p, l := startServer(t)
	client, server = dialThrough(t, p, l)
	return p, client, server
}

// send writes s to conn.
func send(t *testing.T, conn net.Conn, s string) {
	t.Helper()
	_, err := io.WriteString(conn, s)
	require.NoError(t, err)
}

// mustReceive checks that exactly s comes next.
func mustReceive(t *testing.T, conn net.Conn, s string) {
	t.Helper()
	got := make([]byte, len(s))
	n, err := io.ReadFull(conn, got)
	require.NoError(t, err, "received %q, want %q", got[:n], s)
	require.Equal(t, s, string(got))
}

// mustPass checks that s gets from one end of a connection to the other.
func mustPass(t *testing.T, from, to net.Conn, s string) {
	t.Helper()
	send(t, from, s)
	mustReceive(t, to, s)
}

// mustBeReset checks that the connection is reset, rather than closed, without delivering another byte.
func mustBeReset(t *testing.T, conn net.Conn) {
	t.Helper()
	n, err := conn.Read(make([]byte, 1))
	require.Zero(t, n, "bytes read")
	require.Error(t, err)
	require.NotErrorIs(t, err, io.EOF)
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
}

// mustBeSilent checks that neither bytes nor an error arrive for a moment.
func mustBeSilent(t *testing.T, conn net.Conn) {
	t.Helper()
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(10*time.Millisecond)))
	_, err := conn.Read(make([]byte, 1))
	assert.ErrorIs(t, err, os.ErrDeadlineExceeded, "the connection must be silent")
	require.NoError(t, conn.SetReadDeadline(time.Time{}))
}

// awaitStats waits until the proxy's counters satisfy ok, and returns them.
func awaitStats(t *testing.T, p *proxy.Proxy, ok func(proxy.Stats) bool) proxy.Stats {
	t.Helper()
	s, err := p.Await(testenv.Bounded(t), ok)
	require.NoError(t, err)
	return s
}

func TestProxyRelaysBothWays(t *testing.T) {
	p, client, server := startConnection(t)

	mustPass(t, client, server, "ask")
	mustPass(t, server, client, "answer")

	want := proxy.Stats{
		Requests: proxy.Traffic{Passed: int64(len("ask"))},
		Replies:  proxy.Traffic{Passed: int64(len("answer"))},
		Accepted: 1,
		Open:     1,
	}
	awaitStats(t, p, func(s proxy.Stats) bool { return s == want })
}

func TestProxyRelaysCommandsBeforeAndAfterARestartOnEachKind(t *testing.T) {
	kindstest.OnEachMaster(t, func(t *testing.T, m *masters.Master) {
		p := startProxy(t, m.Addr())
		client, err := masters.NewClient(m.URL(p.Addr()))
		require.NoError(t, err)
		defer client.Close()

		masterstest.Do(t, client, "SET", "lock", "1")
		assert.Equal(t, "1", masterstest.Do(t, m.Client(), "GET", "lock"))

		ctx := testenv.Bounded(t)
		require.NoError(t, m.Kill(ctx))
		assert.Error(t, client.Ping(ctx).Err(), "a killed master must not reply through the proxy")

		require.NoError(t, m.Restart(ctx))
		require.NoError(t, client.Ping(ctx).Err())
	})
}

func TestProxyDeliversRepliesAfterTheClientHasClosedItsSide(t *testing.T) {
	p, client, server := startConnection(t)
	send(t, client, "all")
	require.NoError(t, client.CloseWrite())

	asked, err := io.ReadAll(server)
	require.NoError(t, err)
	send(t, server, "answer to "+string(asked))
	server.Close()

	got, err := io.ReadAll(client)
	require.NoError(t, err)
	assert.Equal(t, "answer to all", string(got))
	awaitStats(t, p, func(s proxy.Stats) bool { return s.Open == 0 })
}

func TestAwaitReturnsAfterCancelOrClose(t *testing.T) {
	p, _ := startServer(t)
	never := func(proxy.Stats) bool { return false }

	ctx, cancel := context.WithCancel(testenv.Bounded(t))
	cancel()
	_, err := p.Await(ctx, never)
	require.ErrorIs(t, err, context.Canceled)

	require.NoError(t, p.Close())
	_, err = p.Await(testenv.Bounded(t), never)
	require.ErrorContains(t, err, "closed")
}
