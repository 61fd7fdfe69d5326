package proxy_test

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/internal/testing/kindstest"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// Hold buffers the bytes of one direction and Drop discards them, both until Release. Cut is a network
// partition in both directions, which lasts until Heal. Stats counts discarded bytes as Swallowed, and
// connections that were opened during a partition as Hung.

// inEachDirection runs test once for requests and once for replies, on a new connection each time.
func inEachDirection(t *testing.T, test func(t *testing.T, p *proxy.Proxy, dir proxy.Direction, from, to net.Conn)) {
	for _, dir := range []proxy.Direction{proxy.Requests, proxy.Replies} {
		t.Run(dir.String(), func(t *testing.T) {
			p, from, to := startConnection(t)
			if dir == proxy.Replies {
				from, to = to, from
			}
			test(t, p, dir, from, to)
		})
	}
}

// awaitHeld waits until the proxy holds exactly as many bytes as text has.
func awaitHeld(t *testing.T, p *proxy.Proxy, dir proxy.Direction, text string) proxy.Stats {
	t.Helper()
	return awaitStats(t, p, func(s proxy.Stats) bool { return s.Of(dir).Held == int64(len(text)) })
}

func TestReleaseDeliversHeldBytesInOrder(t *testing.T) {
	inEachDirection(t, func(t *testing.T, p *proxy.Proxy, dir proxy.Direction, from, to net.Conn) {
		p.Hold(dir)
		var sent strings.Builder
		for i := range 100 {
			line := fmt.Sprintf("line %d\n", i)
			sent.WriteString(line)
			send(t, from, line)
		}

		stats := awaitHeld(t, p, dir, sent.String())
		assert.Zero(t, stats.Of(dir).Passed, "bytes passed during Hold")
		mustPass(t, to, from, "the other direction is open")

		p.Release(dir)
		mustReceive(t, to, sent.String())
	})
}

func TestReleaseDeliversARequestWhoseClientHasClosed(t *testing.T) {
	p, client, server := startConnection(t)
	p.Hold(proxy.Requests)
	send(t, client, "late")
	awaitHeld(t, p, proxy.Requests, "late")

	// The server must not see the connection close before it has received the request.
	client.Close()
	mustBeSilent(t, server)

	p.Release(proxy.Requests)
	mustReceive(t, server, "late")

	server.Close()
	awaitStats(t, p, func(s proxy.Stats) bool { return s.Open == 0 })
}

func TestDropDiscardsHeldAndLaterBytesInOneDirection(t *testing.T) {
	inEachDirection(t, func(t *testing.T, p *proxy.Proxy, dir proxy.Direction, from, to net.Conn) {
		p.Hold(dir)
		send(t, from, "held")
		awaitHeld(t, p, dir, "held")

		p.Drop(dir)
		awaitLost := func(text string) {
			want := proxy.Traffic{Swallowed: int64(len(text))}
			awaitStats(t, p, func(s proxy.Stats) bool { return *s.Of(dir) == want })
		}
		awaitLost("held")
		send(t, from, "lost")
		awaitLost("held" + "lost")
		mustPass(t, to, from, "the other direction is open")

		// A TCP stream cannot continue after a gap, so both ends are reset.
		p.Release(dir)
		mustBeReset(t, from)
		mustBeReset(t, to)
	})
}

func TestHealResetsOnlyConnectionsThatLostBytes(t *testing.T) {
	p, l := startServer(t)
	idle, idleServer := dialThrough(t, p, l)
	busy, busyServer := dialThrough(t, p, l)

	// During the partition, one connection stays idle, one loses bytes, and a new one hangs.
	p.Cut()
	send(t, busy, "lost")
	send(t, busyServer, "lost too")
	hung := dial(t, p.Addr())
	send(t, hung, "never seen")

	s := awaitStats(t, p, func(s proxy.Stats) bool {
		return s.Requests.Swallowed == int64(len("lost")+len("never seen")) &&
			s.Replies.Swallowed == int64(len("lost too"))
	})
	assert.Equal(t, 1, s.Hung)
	assert.Equal(t, 3, s.Open)
	assert.Zero(t, s.Requests.Passed)
	assert.Zero(t, s.Replies.Passed)
	for _, conn := range []*net.TCPConn{idle, busy, hung} {
		mustBeSilent(t, conn)
	}

	// Only the idle connection survives.
	p.Heal()
	mustPass(t, idle, idleServer, "ask")
	mustPass(t, idleServer, idle, "answer")
	mustBeReset(t, busy)
	mustBeReset(t, busyServer)
	mustBeReset(t, hung)

	// New connections work again.
	again, againServer := dialThrough(t, p, l)
	mustPass(t, again, againServer, "ask")
}

// A crash closes the connection, but a partitioned client must not notice that until Heal.
func TestCutHidesAServerCrashOnEachKind(t *testing.T) {
	kindstest.OnEachMaster(t, func(t *testing.T, m *masters.Master) {
		p := startProxy(t, m.Addr())
		client := dial(t, p.Addr())
		send(t, client, masterstest.Encode("PING"))
		mustReceive(t, client, "+PONG\r\n")

		p.Cut()
		require.NoError(t, m.Kill(testenv.Bounded(t)))
		mustBeSilent(t, client)

		p.Heal()
		mustBeReset(t, client)
	})
}

func TestCutLetsAClientCloseItsConnection(t *testing.T) {
	p, _ := startServer(t)
	p.Cut()
	client := dial(t, p.Addr())
	awaitStats(t, p, func(s proxy.Stats) bool { return s.Hung == 1 })

	client.Close()

	awaitStats(t, p, func(s proxy.Stats) bool { return s.Open == 0 })
}

// LoseReply discards the next reply, and resets its connection. It is meant for the reply to a lock
// command, so a subscriber's traffic must not trigger it.
func TestLoseReplyPassesHandshakesAndMessages(t *testing.T) {
	p, l := startServer(t)
	p.LoseReply()

	subscriber, subscriberServer := dialThrough(t, p, l)
	for _, command := range []string{"hello", "SUBSCRIBE", "ping"} {
		mustPass(t, subscriber, subscriberServer, masterstest.Encode(command, "3")) // the argument does not matter
		mustPass(t, subscriberServer, subscriber, "+reply")
		mustPass(t, subscriberServer, subscriber, ">message")
	}

	// The fault is still armed for the first ordinary command.
	client, server := dialThrough(t, p, l)
	mustPass(t, client, server, masterstest.Encode("SET", "lock", "1"))
	send(t, server, "+OK")
	mustBeReset(t, client)
}

// If the counters lagged, a request that has already arrived would still count as held, and could be
// mistaken for the next one.
func TestStatsCountBytesBeforeTheReceiverHasThem(t *testing.T) {
	inEachDirection(t, func(t *testing.T, p *proxy.Proxy, dir proxy.Direction, from, to net.Conn) {
		for sent := int64(1); sent <= 1000; sent++ {
			mustPass(t, from, to, "x")

			stats := p.Stats()
			require.Equal(t, proxy.Traffic{Passed: sent}, *stats.Of(dir))
		}
	})
}
