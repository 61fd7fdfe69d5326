//go:build long

package proxy_test

import (
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
)

func TestProxyResetsConnectionsToAnUnreachableServer(t *testing.T) {
	p, l := startServer(t)
	l.Close()

	conn, err := net.Dial("tcp", p.Addr())

	if err == nil { // otherwise the reset arrived during the dial
		defer conn.Close()
		mustBeReset(t, conn)
	}
	awaitStats(t, p, func(s proxy.Stats) bool { return s.Accepted == 1 && s.Open == 0 })
}

// keepBusy exchanges data with an echo server until conn fails. It calls busy after a few round trips.
func keepBusy(conn net.Conn, busy func()) {
	const warmUpTrips = 4
	buf := make([]byte, 4<<10)
	for trips := 1; ; trips++ {
		if _, err := conn.Write(buf); err != nil {
			return
		}
		if _, err := io.ReadFull(conn, buf); err != nil {
			return
		}
		if trips == warmUpTrips {
			busy()
		}
	}
}

func TestCloseTerminatesBusyConnections(t *testing.T) {
	p, l := startServer(t)
	var connections, warmingUp sync.WaitGroup
	for range 8 {
		client, server := dialThrough(t, p, l)
		warmingUp.Add(1)
		connections.Go(func() { echo(server) })
		connections.Go(func() { keepBusy(client, warmingUp.Done) })
	}
	warmingUp.Wait()

	// Close must not wait for bytes that are stuck in either direction.
	p.Delay(proxy.Requests, time.Hour)
	p.Hold(proxy.Replies)

	require.NoError(t, p.Close())
	require.NoError(t, p.Close(), "Close is idempotent")
	connections.Wait()

	stats := p.Stats()
	assert.Zero(t, stats.Open)
	assert.Zero(t, stats.Requests.Held)
	assert.Zero(t, stats.Replies.Held)
	_, err := net.Dial("tcp", p.Addr())
	assert.Error(t, err, "the port must be closed")

	// Faults on a closed proxy must not panic or hang.
	p.Cut()
	p.Heal()
}
