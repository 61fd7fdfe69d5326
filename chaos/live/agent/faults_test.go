package agent

import (
	"fmt"
	"io"
	"math"
	"net"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// startClient starts a client process that needs no masters and ends with the test.
func startClient(t *testing.T) *Client {
	t.Helper()
	c, err := Start[Server](bounded(t), Config{Name: "1", Scheme: "no-lock", TTL: time.Minute}, nil, "")
	must(t, err)
	t.Cleanup(func() { must(t, c.Close()) })
	return c
}

func TestStopPausesTheClientUntilContinue(t *testing.T) {
	c := startClient(t)
	_, err := c.Stop()
	must(t, err)
	acquire := request{Do: doAcquire}
	must(t, c.process.Requests.Encode(acquire))
	select {
	case got := <-c.process.Replies:
		t.Fatalf("the paused client replied: %+v", got)
	case <-time.After(100 * time.Millisecond):
	}
	_, err = c.Continue()
	must(t, err)
	_, err = c.receive(acquire)
	must(t, err)
}

func TestDieKillsTheClient(t *testing.T) {
	c := startClient(t)
	_, err := c.Die()
	must(t, err)
	if grant, err := c.Acquire(0, ""); err == nil {
		t.Errorf("the killed client replied: %v", grant)
	}
	_, err = c.Die()
	testenv.ErrorIs(t, err, masters.ErrNoEffect)
}

func TestStepClockMovesTheClientsWallClock(t *testing.T) {
	c := startClient(t)
	for _, wantHours := range []float64{1, 2} {
		proof, err := c.StepClock(time.Hour)
		must(t, err)
		var seconds float64
		_, err = fmt.Sscanf(proof, "it is %f s ahead", &seconds)
		if err != nil || math.Round(seconds/3600) != wantHours {
			t.Errorf("the proof is %q, want a clock that is %v h ahead", proof, wantHours)
		}
	}
}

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
