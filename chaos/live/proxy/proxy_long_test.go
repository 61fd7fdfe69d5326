//go:build long

package proxy_test

import (
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/proxy"
)

func TestProxyResetsConnectionsToAnUnreachableServer(t *testing.T) {
	p, l := startServer(t)
	l.Close()
	if conn, err := net.Dial("tcp", p.Addr()); err == nil { // otherwise it was reset during the dial
		defer conn.Close()
		mustBeReset(t, conn)
	}
	awaitStats(t, p, func(s proxy.Stats) bool { return s.Accepted == 1 && s.Open == 0 })
}

func TestCloseEndsBusyConnections(t *testing.T) {
	p, l := startServer(t)
	var connections sync.WaitGroup
	begun := make(chan struct{}, 8)
	for range 8 {
		client, server := dialThrough(t, p, l)
		connections.Go(func() {
			io.Copy(server, server)
			server.Close()
		})
		connections.Go(func() {
			buf := make([]byte, 4<<10)
			for i := 0; ; i++ {
				if _, err := client.Write(buf); err != nil {
					return
				}
				if _, err := io.ReadFull(client, buf); err != nil {
					return
				}
				if i == 3 {
					begun <- struct{}{}
				}
			}
		})
	}
	for range 8 {
		<-begun
	}
	p.Delay(proxy.Requests, time.Hour)
	p.Hold(proxy.Replies)
	must(t, p.Close())
	must(t, p.Close())
	connections.Wait()
	s := p.Stats()
	if s.Open != 0 || s.Requests.Held != 0 || s.Replies.Held != 0 {
		t.Errorf("counted %+v after Close", s)
	}
	if _, err := net.Dial("tcp", p.Addr()); err == nil {
		t.Error("the port is still open")
	}
	p.Cut()
	p.Heal()
}
