package proxy_test

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/kinds/kindstest"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var (
	bounded = testenv.Bounded
	must    = testenv.NoError
)

// startProxy puts a proxy before target.
func startProxy(t *testing.T, target string) *proxy.Proxy {
	t.Helper()
	testenv.LeavesNoGoroutine(t)
	p, err := proxy.New(target)
	must(t, err)
	t.Cleanup(func() { must(t, p.Close()) })
	return p
}

// startServer starts a listener behind a proxy.
func startServer(t *testing.T) (*proxy.Proxy, net.Listener) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	return startProxy(t, l.Addr().String()), l
}

// dial opens a connection that ends with the test.
func dial(t *testing.T, addr string) *net.TCPConn {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn.(*net.TCPConn)
}

// dialThrough opens a connection through p and returns both of its ends.
func dialThrough(t *testing.T, p *proxy.Proxy, l net.Listener) (client, server *net.TCPConn) {
	t.Helper()
	client = dial(t, p.Addr())
	conn, err := l.Accept()
	must(t, err)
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

func send(t *testing.T, conn net.Conn, s string) {
	t.Helper()
	_, err := io.WriteString(conn, s)
	must(t, err)
}

// mustReceive checks that exactly s comes next.
func mustReceive(t *testing.T, conn net.Conn, s string) {
	t.Helper()
	got := make([]byte, len(s))
	if n, err := io.ReadFull(conn, got); err != nil || string(got) != s {
		t.Fatalf("received %q and error %v, want %q", got[:n], err, s)
	}
}

// mustPass checks that s gets from one end of a connection to the other.
func mustPass(t *testing.T, from, to net.Conn, s string) {
	t.Helper()
	send(t, from, s)
	mustReceive(t, to, s)
}

// mustBeReset checks that the connection ends with an error and not a byte more.
func mustBeReset(t *testing.T, conn net.Conn) {
	t.Helper()
	n, err := conn.Read(make([]byte, 1))
	if n > 0 || err == nil || errors.Is(err, io.EOF) || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("read %d bytes and got error %v, want a reset", n, err)
	}
}

// mustBeSilent checks that neither bytes nor an error arrive for a moment.
func mustBeSilent(t *testing.T, conn net.Conn) {
	t.Helper()
	must(t, conn.SetReadDeadline(time.Now().Add(10*time.Millisecond)))
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the connection is not silent: %v", err)
	}
	must(t, conn.SetReadDeadline(time.Time{}))
}

func awaitStats(t *testing.T, p *proxy.Proxy, ok func(proxy.Stats) bool) proxy.Stats {
	t.Helper()
	s, err := p.Await(bounded(t), ok)
	must(t, err)
	return s
}

func TestProxyRelaysBothWays(t *testing.T) {
	p, client, server := startConnection(t)
	mustPass(t, client, server, "ask")
	mustPass(t, server, client, "answer")
	want := proxy.Stats{Requests: proxy.Traffic{Passed: 3}, Replies: proxy.Traffic{Passed: 6}, Accepted: 1, Open: 1}
	awaitStats(t, p, func(s proxy.Stats) bool { return s == want })
}

func TestProxyRelaysCommandsBeforeAndAfterARestartOnEachKind(t *testing.T) {
	kindstest.OnEachMaster(t, func(t *testing.T, m *masters.Master) {
		p := startProxy(t, m.Addr())
		client, err := masters.NewClient(m.URL(p.Addr()))
		must(t, err)
		defer client.Close()
		masterstest.Do(t, client, "SET", "lock", "1")
		if got := masterstest.Do(t, m.Client(), "GET", "lock"); got != "1" {
			t.Errorf("GET returned %q", got)
		}
		ctx := bounded(t)
		must(t, m.Kill(ctx))
		if err := client.Ping(ctx).Err(); err == nil {
			t.Error("a killed master replies through the proxy")
		}
		must(t, m.Restart(ctx))
		must(t, client.Ping(ctx).Err())
	})
}

func TestProxyDeliversRepliesAfterTheClientHasClosedItsSide(t *testing.T) {
	p, client, server := startConnection(t)
	send(t, client, "all")
	must(t, client.CloseWrite())
	asked, err := io.ReadAll(server)
	must(t, err)
	send(t, server, "answer to "+string(asked))
	server.Close()
	got, err := io.ReadAll(client)
	must(t, err)
	if string(got) != "answer to all" {
		t.Errorf("got %q", got)
	}
	awaitStats(t, p, func(s proxy.Stats) bool { return s.Open == 0 })
}

func TestAwaitReturnsAfterCancelOrClose(t *testing.T) {
	p, _ := startServer(t)
	never := func(proxy.Stats) bool { return false }
	ctx, cancel := context.WithCancel(bounded(t))
	cancel()
	_, err := p.Await(ctx, never)
	testenv.ErrorIs(t, err, context.Canceled)
	must(t, p.Close())
	_, err = p.Await(bounded(t), never)
	testenv.ErrorContains(t, err, "closed")
}
