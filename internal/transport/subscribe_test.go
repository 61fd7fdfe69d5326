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
	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// Any reply to a ping, even an error, shows that the connection is alive.
func TestSubscribePingsSeldomAndReplacesASilentConnection(t *testing.T) {
	tests := []struct {
		name string
		pong string
	}{
		{name: "PING allowed", pong: "+PONG\r\n"},
		{name: "PING denied", pong: "-NOPERM no ping\r\n"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := &pingServer{pong: tt.pong}
				client := server.newClient()
				defer client.Close()
				var subscriptions atomic.Int32 // Subscribe notifies after each (re)connection

				transport.NewRedis(client, 1).Subscribe(t.Context(), "c", func(string) { subscriptions.Add(1) })
				time.Sleep(100 * time.Second)

				assert.LessOrEqual(t, server.pings.Load(), int32(10), "pings in 100 s")
				assert.Equal(t, int32(1), subscriptions.Load(), "subscriptions while the server answers")

				server.silent.Store(true)
				time.Sleep(20 * time.Second) // enough for one ping to time out

				assert.Equal(t, int32(2), subscriptions.Load(), "subscriptions after an unanswered ping")
			})
		})
	}
}

// A pingServer accepts subscriptions to the channel "c", and counts pings.
type pingServer struct {
	pong   string      // the reply to PING
	silent atomic.Bool // whether pings go unanswered
	pings  atomic.Int32
}

// serve answers the commands on conn. It needs no parser, because RESP puts each word on its own line.
func (s *pingServer) serve(conn net.Conn) {
	for in := bufio.NewScanner(conn); in.Scan(); {
		switch in.Text() {
		case "hello":
			io.WriteString(conn, "-ERR unknown command\r\n")
		case "subscribe":
			io.WriteString(conn, "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n") // ["subscribe", "c", 1]
		case "ping":
			s.pings.Add(1)
			if !s.silent.Load() {
				io.WriteString(conn, s.pong)
			}
		}
	}
}

// newClient returns a client that reaches the server through in-memory pipes.
func (s *pingServer) newClient() *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr:                     "pipe",
		DisableIdentity:          true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
		Dialer: func(context.Context, string, string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			go s.serve(theirs)
			return ours, nil
		},
	})
}
