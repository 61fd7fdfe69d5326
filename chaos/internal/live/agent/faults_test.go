package agent

import (
	"fmt"
	"io"
	"math"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
)

// startClient starts a client process that needs no masters, and closes it after the test.
func startClient(t *testing.T) *Client {
	t.Helper()
	config := Config{Name: "1", Scheme: "no-lock", TTL: time.Minute}
	c, err := Start(testenv.Bounded(t), config, noServers, noResource)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c
}

func TestStopPausesTheClientUntilContinue(t *testing.T) {
	c := startClient(t)
	_, err := c.Stop()
	require.NoError(t, err)

	// Acquire would block until the reply arrives, so send the request and receive its reply separately.
	acquire := request{Do: doAcquire}
	require.NoError(t, c.process.Requests.Encode(acquire))
	select {
	case got := <-c.process.Replies:
		t.Fatalf("the paused client replied: %+v", got)
	case <-time.After(100 * time.Millisecond):
	}

	_, err = c.Continue()
	require.NoError(t, err)
	_, err = c.receive(acquire)
	assert.NoError(t, err, "the reply after Continue")
}

func TestDieKillsTheClient(t *testing.T) {
	c := startClient(t)

	_, err := c.Die()
	require.NoError(t, err)

	const noWait, noBreakpoint = 0, ""
	_, err = c.Acquire(noWait, noBreakpoint)
	assert.Error(t, err, "a killed client cannot reply")

	_, err = c.Die()
	require.ErrorIs(t, err, masters.ErrNoEffect, "the client is already dead")
}

func TestStepClockMovesTheClientsWallClock(t *testing.T) {
	c := startClient(t)

	for _, wantHours := range []float64{1, 2} { // the steps add up
		proof, err := c.StepClock(time.Hour)
		require.NoError(t, err)

		// The proof is a sentence that states the offset of the clock.
		var seconds float64
		_, err = fmt.Sscanf(proof, "it is %f s ahead", &seconds)
		require.NoError(t, err, "proof: %s", proof)
		assert.Equal(t, wantHours, math.Round(seconds/time.Hour.Seconds()), "proof: %s", proof)
	}
}

// startGreeter returns the address of a server that sends "hello" and closes the connection.
func startGreeter(t *testing.T) string {
	t.Helper()
	return testnet.Serve(t, func(conn net.Conn) { io.WriteString(conn, "hello") })
}

// readGreeting connects to addr, and returns everything that the server sends.
func readGreeting(t *testing.T, addr string) string {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	defer conn.Close()

	greeting, err := io.ReadAll(conn)
	require.NoError(t, err)
	return string(greeting)
}

// A server other than Redis has no PING, so Partition verifies the fault with a connection that hangs.
func TestPartitionHangsConnectionsToServersWithoutPing(t *testing.T) {
	link, err := proxy.New(startGreeter(t))
	require.NoError(t, err)
	defer link.Close()
	c := Client{NoPing: true, ctx: testenv.Bounded(t), links: map[string]*proxy.Proxy{"A": link}}

	for partitions := 1; partitions <= 2; partitions++ {
		_, err = c.Partition("A")
		require.NoError(t, err)
		assert.Equal(t, partitions, link.Stats().Hung, "each partition proves its effect with one connection")

		_, err = c.Heal("A")
		require.NoError(t, err)
		assert.Equal(t, "hello", readGreeting(t, link.Addr()), "after Heal")
	}

	_, err = c.Partition("B")
	assert.Error(t, err, "there is no server B")
}
