package proxy_test

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/kinds/kindstest"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/live/proxy"
)

// inEachDirection runs a test for requests and for replies, with the ends of a new connection.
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

func TestReleaseDeliversHeldBytesInOrder(t *testing.T) {
	inEachDirection(t, func(t *testing.T, p *proxy.Proxy, dir proxy.Direction, from, to net.Conn) {
		p.Hold(dir)
		var sent strings.Builder
		for i := range 100 {
			line := fmt.Sprintf("line %d\n", i)
			sent.WriteString(line)
			send(t, from, line)
		}
		s := awaitStats(t, p, func(s proxy.Stats) bool { return s.Of(dir).Held == int64(sent.Len()) })
		if passed := s.Of(dir).Passed; passed != 0 {
			t.Errorf("%d bytes passed during Hold", passed)
		}
		mustPass(t, to, from, "the other direction is open")
		p.Release(dir)
		mustReceive(t, to, sent.String())
	})
}

func TestReleaseDeliversARequestWhoseClientHasClosed(t *testing.T) {
	p, client, server := startConnection(t)
	p.Hold(proxy.Requests)
	send(t, client, "late")
	awaitStats(t, p, func(s proxy.Stats) bool { return s.Requests.Held == 4 })
	client.Close()
	mustBeSilent(t, server)
	p.Release(proxy.Requests)
	mustReceive(t, server, "late")
	server.Close()
	awaitStats(t, p, func(s proxy.Stats) bool { return s.Open == 0 })
}

func TestDropLosesHeldAndLaterBytesOfOneDirection(t *testing.T) {
	inEachDirection(t, func(t *testing.T, p *proxy.Proxy, dir proxy.Direction, from, to net.Conn) {
		p.Hold(dir)
		send(t, from, "held")
		awaitStats(t, p, func(s proxy.Stats) bool { return s.Of(dir).Held == 4 })
		p.Drop(dir)
		awaitStats(t, p, func(s proxy.Stats) bool { return *s.Of(dir) == proxy.Traffic{Swallowed: 4} })
		send(t, from, "lost")
		awaitStats(t, p, func(s proxy.Stats) bool { return *s.Of(dir) == proxy.Traffic{Swallowed: 8} })
		mustPass(t, to, from, "the other direction is open")
		p.Release(dir)
		mustBeReset(t, from)
		mustBeReset(t, to)
	})
}

func TestHealResetsOnlyConnectionsThatLostBytes(t *testing.T) {
	p, l := startServer(t)
	idle, idleServer := dialThrough(t, p, l)
	busy, busyServer := dialThrough(t, p, l)

	p.Cut()
	send(t, busy, "lost")
	send(t, busyServer, "lost too")
	hung := dial(t, p.Addr())
	send(t, hung, "never seen")
	s := awaitStats(t, p, func(s proxy.Stats) bool {
		return s.Requests.Swallowed == int64(len("lost")+len("never seen")) && s.Replies.Swallowed == int64(len("lost too"))
	})
	if s.Hung != 1 || s.Open != 3 || s.Requests.Passed != 0 || s.Replies.Passed != 0 {
		t.Errorf("counted %+v", s)
	}
	for _, conn := range []*net.TCPConn{idle, busy, hung} {
		mustBeSilent(t, conn)
	}

	p.Heal()
	mustPass(t, idle, idleServer, "ask")
	mustPass(t, idleServer, idle, "answer")
	mustBeReset(t, busy)
	mustBeReset(t, busyServer)
	mustBeReset(t, hung)
	again, againServer := dialThrough(t, p, l)
	mustPass(t, again, againServer, "ask")
}

func TestCutHidesAServerCrashOnEachKind(t *testing.T) {
	kindstest.OnEachMaster(t, func(t *testing.T, m *masters.Master) {
		p := startProxy(t, m.Addr())
		client := dial(t, p.Addr())
		send(t, client, masterstest.Encode("PING"))
		mustReceive(t, client, "+PONG\r\n")
		p.Cut()
		must(t, m.Kill(bounded(t)))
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

func TestLoseReplyPassesHandshakesAndMessages(t *testing.T) {
	p, l := startServer(t)
	p.LoseReply()
	waiter, publisher := dialThrough(t, p, l)
	for _, command := range []string{"hello", "SUBSCRIBE", "ping"} {
		mustPass(t, waiter, publisher, masterstest.Encode(command, "3"))
		mustPass(t, publisher, waiter, "+reply")
		mustPass(t, publisher, waiter, ">message")
	}
	client, server := dialThrough(t, p, l)
	mustPass(t, client, server, masterstest.Encode("SET", "lock", "1"))
	send(t, server, "+OK")
	mustBeReset(t, client)
}

// Otherwise an earlier request would pass as the proof that the next one is held.
func TestStatsCountBytesBeforeTheReceiverHasThem(t *testing.T) {
	inEachDirection(t, func(t *testing.T, p *proxy.Proxy, dir proxy.Direction, from, to net.Conn) {
		for sent := int64(1); sent <= 1000; sent++ {
			mustPass(t, from, to, "x")
			if s := p.Stats(); *s.Of(dir) != (proxy.Traffic{Passed: sent}) {
				t.Fatalf("the receiver has %d bytes: %+v", sent, *s.Of(dir))
			}
		}
	})
}
