package failover

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
)

var must = testenv.NoError

// startSentinel starts a server that names a master, and returns a function that changes that master.
func startSentinel(t *testing.T, master string) (addr string, name func(master string)) {
	s, err := server.NewServer("127.0.0.1:0")
	must(t, err)
	t.Cleanup(s.Close)
	var named atomic.Value
	named.Store(master)
	must(t, s.Register("SENTINEL", func(p *server.Peer, _ string, _ []string) {
		p.WriteStrings(strings.Split(named.Load().(string), ":"))
	}))
	return s.Addr().String(), func(master string) { named.Store(master) }
}

// startSilentServer starts a server that accepts connections and never answers.
func startSilentServer(t *testing.T) string {
	return testnet.Serve(t, func(conn net.Conn) { io.Copy(io.Discard, conn) })
}

func newGroup(sentinels ...string) *Group {
	g := &Group{MasterName: "main", Sentinels: sentinels}
	g.Dialer.Timeout = time.Hour
	return g
}

func mustReach(t *testing.T, g *Group, master string) net.Conn {
	t.Helper()
	conn, err := g.Dial(testenv.Bounded(t), "tcp", "")
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	if got := conn.RemoteAddr().String(); got != master {
		t.Fatalf("connected to %s, want %s", got, master)
	}
	return conn
}

func TestDialSkipsDeadAndHangingSentinelsAndLeavesNothingBehind(t *testing.T) {
	testenv.LeavesNoGoroutine(t)
	master := startSilentServer(t)
	working, _ := startSentinel(t, master)
	g := newGroup(startSilentServer(t), testnet.UnusedAddr(t), working)
	must(t, mustReach(t, g, master).Close())
	if g.watch != nil {
		t.Error("the group still asks its Sentinels")
	}
}

func TestDialNamesEachSentinelThatFails(t *testing.T) {
	g := newGroup(startSilentServer(t), testnet.UnusedAddr(t))
	g.Dialer.Timeout = 100 * time.Millisecond
	_, err := g.Dial(testenv.Bounded(t), "tcp", "")
	testenv.ErrorContains(t, err, g.Sentinels[0]+": no answer")
	testenv.ErrorContains(t, err, g.Sentinels[1])
	if e, ok := errors.AsType[*Error](err); !ok || e.Mistake {
		t.Errorf("an outage is not a mistake in the URL: %#v", err)
	}
}

func TestConnectionEndsWhenMostSentinelsNameAnotherMaster(t *testing.T) {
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
	deadline, _ := testenv.Bounded(t).Deadline()
	conn.SetReadDeadline(deadline)
	_, err := conn.Read(make([]byte, 1))
	testenv.ErrorIs(t, err, net.ErrClosed)
	mustReach(t, g, promoted)
}

func TestConnectAcceptsOnlyCertificatesForTheServerOrASentinel(t *testing.T) {
	pair, err := tls.LoadX509KeyPair(testnet.Certificate(t)) // for 127.0.0.1
	must(t, err)
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}})
	must(t, err)
	testnet.ServeOn(t, l, func(conn net.Conn) { io.Copy(io.Discard, conn) })
	roots := x509.NewCertPool()
	roots.AddCert(pair.Leaf)
	byName := strings.Replace(l.Addr().String(), "127.0.0.1", "localhost", 1)
	for _, test := range []struct {
		addr, sentinel string // connect does not dial the Sentinel
		accepted       bool
	}{{l.Addr().String(), byName, true}, {byName, l.Addr().String(), true}, {byName, byName, false}} {
		g := newGroup(test.sentinel)
		g.Dialer.TLS = func() *tls.Config { return &tls.Config{RootCAs: roots} }
		conn, err := g.connect(testenv.Bounded(t), test.addr, func(tcp *net.TCPConn) net.Conn { return tcp })
		if (err == nil) != test.accepted {
			t.Errorf("%+v: %v", test, err)
		}
		if err == nil {
			conn.Close()
		}
	}
}

func TestGroupOfReadsEmptyHosts(t *testing.T) {
	for url, want := range map[string][]string{
		"redis://:1?master_name=m":          {"localhost:1"},
		"redis://a:1?master_name=m&addr=":   {"a:1"},
		"redis://a:1?master_name=m&addr=:2": {"a:1", "localhost:2"},
	} {
		if g := GroupOf(url); !g.EmptyHost || !slices.Equal(g.Sentinels, want) {
			t.Errorf("%s: %v, %v", url, g.Sentinels, g.EmptyHost)
		}
	}
}

func TestApplyMarksTheOptionsOfAGroup(t *testing.T) {
	g, o := newGroup("127.0.0.1:1"), new(redis.Options)
	g.Apply(o)
	client := redis.NewClient(o)
	defer client.Close()
	if GroupBehind(t.Context(), client.Options()) != g || IsGroup(&redis.Options{Dialer: g.Dialer.Dial}) {
		t.Error("the options do not say whether they lead to a group")
	}
}

func TestGroupBehindLooksThroughAWrapperOfTheDialer(t *testing.T) {
	g, o := newGroup("127.0.0.1:1"), new(redis.Options)
	g.Apply(o)
	o.Dialer = func(_ context.Context, _, addr string) (net.Conn, error) {
		_, err := g.Dial(context.Background(), "tcp", addr)
		return nil, errors.New(err.Error())
	}
	if GroupBehind(t.Context(), o) != g {
		t.Error("the group is not found")
	}
}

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
	if found := GroupBehind(t.Context(), o); found != g || dials != 1 {
		t.Errorf("got %v after %d dials", found, dials)
	}
}

func TestGroupBehindClosesTheConnectionOfAnotherDialer(t *testing.T) {
	o := new(redis.Options)
	newGroup("127.0.0.1:1").Apply(o)
	conn, _ := net.Pipe()
	o.Dialer = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	if g := GroupBehind(t.Context(), o); g != nil {
		t.Errorf("got the group %v", g)
	}
	testenv.ErrorIs(t, conn.SetDeadline(time.Time{}), io.ErrClosedPipe)
}
