package transport_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestSubscribePingsSeldomAndReplacesASilentConnection(t *testing.T) {
	for name, pong := range map[string]string{"allowed": "+PONG\r\n", "refused": "-NOPERM no ping\r\n"} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testPings(t, pong) }) })
	}
}

func testPings(t *testing.T, pong string) {
	var pings, subscriptions atomic.Int32
	var silent atomic.Bool
	serve := func(conn net.Conn) {
		for in := bufio.NewScanner(conn); in.Scan(); {
			switch in.Text() {
			case "hello":
				io.WriteString(conn, "-ERR unknown command\r\n")
			case "subscribe":
				io.WriteString(conn, "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n")
			case "ping":
				if pings.Add(1); !silent.Load() {
					io.WriteString(conn, pong)
				}
			}
		}
	}
	client := redis.NewClient(&redis.Options{
		Addr: "pipe", DisableIdentity: true, MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
		Dialer: func(context.Context, string, string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			go serve(theirs)
			return ours, nil
		},
	})
	defer client.Close()
	transport.NewRedis(client, 1).Subscribe(t.Context(), "c", func(string) { subscriptions.Add(1) })
	time.Sleep(100 * time.Second)
	if pings.Load() > 10 || subscriptions.Load() != 1 {
		t.Errorf("%d pings and %d subscriptions in 100 s", pings.Load(), subscriptions.Load())
	}
	silent.Store(true)
	time.Sleep(20 * time.Second)
	if n := subscriptions.Load(); n != 2 {
		t.Errorf("%d subscriptions after a silence, want 2", n)
	}
}
