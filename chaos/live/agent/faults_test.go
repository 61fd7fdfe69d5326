package agent

import (
	"io"
	"net"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/proxy"
)

func TestPartitionHangsConnectionsToServersWithoutPing(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer server.Close()
	go func() {
		for {
			conn, err := server.Accept()
			if err != nil {
				return
			}
			io.WriteString(conn, "hello")
			conn.Close()
		}
	}()
	link, err := proxy.New(server.Addr().String())
	must(t, err)
	defer link.Close()
	c := Client{Config: Config{NoPing: true}, ctx: bounded(t), links: map[string]*proxy.Proxy{"A": link}}
	for n := range 2 {
		_, err = c.Partition("A")
		must(t, err)
		if hung := link.Stats().Hung; hung != n+1 {
			t.Errorf("partition %d has proved its effect with %d connections", n+1, hung)
		}
		_, err = c.Heal("A")
		must(t, err)
		conn, err := net.Dial("tcp", link.Addr())
		must(t, err)
		if greeting, err := io.ReadAll(conn); err != nil || string(greeting) != "hello" {
			t.Errorf("after the partition: %q, %v", greeting, err)
		}
		conn.Close()
	}
	if _, err := c.Partition("B"); err == nil {
		t.Error("no error for an unknown server")
	}
}
