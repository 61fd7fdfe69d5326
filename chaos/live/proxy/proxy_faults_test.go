//go:build long

package proxy_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/kinds/kindstest"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/live/proxy"
)

// maxHeld is about how many bytes of one connection a proxy holds.
const maxHeld = 1 << 20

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
		s := await(t, p, func(s proxy.Stats) bool { return s.Of(dir).Held == int64(sent.Len()) })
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
	await(t, p, func(s proxy.Stats) bool { return s.Requests.Held == 4 })
	client.Close()
	mustBeSilent(t, server)
	p.Release(proxy.Requests)
	mustReceive(t, server, "late")
	server.Close()
	await(t, p, func(s proxy.Stats) bool { return s.Open == 0 })
}

func TestDropLosesHeldAndLaterBytesOfOneDirection(t *testing.T) {
	inEachDirection(t, func(t *testing.T, p *proxy.Proxy, dir proxy.Direction, from, to net.Conn) {
		p.Hold(dir)
		send(t, from, "held")
		await(t, p, func(s proxy.Stats) bool { return s.Of(dir).Held == 4 })
		p.Drop(dir)
		await(t, p, func(s proxy.Stats) bool { return *s.Of(dir) == proxy.Traffic{Swallowed: 4} })
		send(t, from, "lost")
		await(t, p, func(s proxy.Stats) bool { return *s.Of(dir) == proxy.Traffic{Swallowed: 8} })
		mustPass(t, to, from, "the other direction is open")
		p.Release(dir)
		mustBeReset(t, from)
		mustBeReset(t, to)
	})
}

// A client that stops waiting for a lost reply must not take the next reply for it.
func TestDropNeverMixesUpReplies(t *testing.T) {
	kindstest.OnEachMaster(t, func(t *testing.T, m *masters.Master) {
		p := startProxy(t, m.Addr())
		ctx := bounded(t)
		db := redis.NewClient(&redis.Options{
			Addr: p.Addr(), Protocol: 2, MaxRetries: -1, ReadTimeout: 50 * time.Millisecond, PoolSize: 1,
			DisableIdentity: true,
		})
		defer db.Close()
		for i := range 5 {
			p.Drop(proxy.Replies)
			if err := db.Set(ctx, "key", i, 0).Err(); err == nil {
				t.Fatal("a reply that was dropped has arrived")
			}
			p.Release(proxy.Replies)
			// The first attempt may use the connection that is reset.
			got, err := db.Echo(ctx, fmt.Sprint("echo ", i)).Result()
			for err != nil && ctx.Err() == nil {
				got, err = db.Echo(ctx, fmt.Sprint("echo ", i)).Result()
			}
			must(t, err)
			if want := fmt.Sprint("echo ", i); got != want {
				t.Fatalf("got the reply %q, want %q", got, want)
			}
		}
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
	s := await(t, p, func(s proxy.Stats) bool {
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

func TestCutHidesTheEndOfTheServer(t *testing.T) {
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
	await(t, p, func(s proxy.Stats) bool { return s.Hung == 1 })
	client.Close()
	await(t, p, func(s proxy.Stats) bool { return s.Open == 0 })
}

func TestDelayKeepsTheOrder(t *testing.T) {
	p, client, server := startConnection(t)
	const delay = 50 * time.Millisecond
	p.Delay(proxy.Requests, delay)
	begun := time.Now()
	send(t, client, "slow")
	await(t, p, func(s proxy.Stats) bool { return s.Requests.Held == 4 })
	p.Delay(proxy.Requests, 0)
	send(t, client, ", and still first")
	mustReceive(t, server, "slow, and still first")
	if took := time.Since(begun); took < delay {
		t.Errorf("took %v, want at least %v", took, delay)
	}
	mustPass(t, server, client, "fast")
}

func TestHoldStopsReadingWhenTheProxyIsFull(t *testing.T) {
	p, client, server := startConnection(t)
	p.Hold(proxy.Requests)
	all := make([]byte, 32<<20)
	rand.NewChaCha8([32]byte{}).Read(all)
	sent := make(chan error, 1)
	go func() {
		_, err := client.Write(all)
		sent <- err
	}()
	most := int64(0)
	await(t, p, func(s proxy.Stats) bool {
		most = max(most, s.Requests.Held)
		return s.Requests.Held > maxHeld*9/10
	})
	p.Release(proxy.Requests)
	got := make([]byte, len(all))
	_, err := io.ReadFull(server, got)
	must(t, err)
	must(t, <-sent)
	if !bytes.Equal(got, all) {
		t.Error("the bytes have changed on the way")
	}
	if most > maxHeld*11/10 {
		t.Errorf("%d bytes were held", most)
	}
}

func TestFaultsKeepTheOrderOfBytes(t *testing.T) {
	p, l := startServer(t)
	ctx, cancel := context.WithCancel(bounded(t))
	var faults sync.WaitGroup
	for _, dir := range []proxy.Direction{proxy.Requests, proxy.Replies} {
		faults.Go(func() {
			for ctx.Err() == nil {
				p.Delay(dir, time.Duration(rand.IntN(300))*time.Microsecond)
				p.Hold(dir)
				p.Stats()
				p.Release(dir)
				<-time.After(100 * time.Microsecond)
			}
		})
	}
	defer faults.Wait()
	defer cancel()

	var connections sync.WaitGroup
	for range 4 {
		client, server := dialThrough(t, p, l)
		connections.Go(func() {
			io.Copy(server, server)
			server.Close()
		})
		connections.Go(func() {
			in := bufio.NewReader(client)
			var asking sync.WaitGroup
			defer asking.Wait()
			const lines = 2000
			asking.Go(func() {
				for i := range lines {
					fmt.Fprintf(client, "line %d\n", i)
				}
			})
			for i := range lines {
				got, err := in.ReadString('\n')
				if want := fmt.Sprintf("line %d\n", i); got != want || err != nil {
					t.Errorf("got %q and error %v, want %q", got, err, want)
					return
				}
			}
			client.Close()
		})
	}
	connections.Wait()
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
