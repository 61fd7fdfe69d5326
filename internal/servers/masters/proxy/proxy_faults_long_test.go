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
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/internal/testing/kindstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// maxHeld is the number of bytes that a proxy buffers for one connection, to within 10%.
const maxHeld = 1 << 20

// A client that stops waiting for a lost reply must not mistake the next reply for it.
func TestDropNeverMixesUpRepliesOnEachKind(t *testing.T) {
	kindstest.OnEachMaster(t, func(t *testing.T, m *masters.Master) {
		p := startProxy(t, m.Addr())
		ctx := testenv.Bounded(t)
		db := redis.NewClient(&redis.Options{
			Addr:            p.Addr(),
			Protocol:        2,
			MaxRetries:      -1, // no retries
			ReadTimeout:     50 * time.Millisecond,
			PoolSize:        1, // so that the next command would use the same connection
			DisableIdentity: true,
		})
		defer db.Close()

		for i := range 5 {
			p.Drop(proxy.Replies)
			require.Error(t, db.Set(ctx, "key", i, 0).Err(), "the reply must be dropped")
			p.Release(proxy.Replies)

			// If the replies were mixed up, ECHO would receive the "OK" that was meant for SET.
			want := fmt.Sprint("echo ", i)
			got, err := echoWithRetries(ctx, db, want)
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	})
}

// echoWithRetries sends ECHO until it succeeds or ctx is done, because the first attempt may use a
// connection that the proxy has reset.
func echoWithRetries(ctx context.Context, db *redis.Client, text string) (string, error) {
	for {
		reply, err := db.Echo(ctx, text).Result()
		if err == nil || ctx.Err() != nil {
			return reply, err
		}
	}
}

// Bytes that are sent after a delay is lifted must not overtake those that are still delayed.
func TestDelayKeepsTheOrder(t *testing.T) {
	p, client, server := startConnection(t)
	const delay = 50 * time.Millisecond
	p.Delay(proxy.Requests, delay)

	begun := time.Now()
	send(t, client, "slow")
	awaitHeld(t, p, proxy.Requests, "slow")
	p.Delay(proxy.Requests, 0)
	send(t, client, ", and still first")

	mustReceive(t, server, "slow, and still first")
	assert.GreaterOrEqual(t, time.Since(begun), delay)
	mustPass(t, server, client, "fast")
}

func TestHoldStopsReadingWhenTheProxyIsFull(t *testing.T) {
	p, client, server := startConnection(t)
	p.Hold(proxy.Requests)
	all := make([]byte, 32*maxHeld) // far more than the proxy can hold
	rand.NewChaCha8([32]byte{}).Read(all)

	sent := make(chan error, 1)
	go func() {
		_, err := client.Write(all)
		sent <- err
	}()

	// Wait until the proxy is nearly full, and record the most that it was seen to hold.
	var peak int64
	awaitStats(t, p, func(s proxy.Stats) bool {
		peak = max(peak, s.Requests.Held)
		return s.Requests.Held > maxHeld*9/10
	})

	// The bytes that did not fit must have waited at the sender, so all of them still arrive.
	p.Release(proxy.Requests)
	got := make([]byte, len(all))
	_, err := io.ReadFull(server, got)
	require.NoError(t, err)
	require.NoError(t, <-sent)

	assert.True(t, bytes.Equal(all, got), "the bytes must arrive unchanged") // too many for a diff
	assert.LessOrEqual(t, peak, int64(maxHeld*11/10), "bytes held at once")
}

func TestFaultsNeverReorderBytes(t *testing.T) {
	p, l := startServer(t)
	ctx, cancel := context.WithCancel(testenv.Bounded(t))

	// Keep delaying, holding and releasing both directions while four connections stream data.
	var faults sync.WaitGroup
	for _, dir := range []proxy.Direction{proxy.Requests, proxy.Replies} {
		faults.Go(func() { keepTogglingFaults(ctx, p, dir) })
	}
	defer faults.Wait()
	defer cancel()

	var connections sync.WaitGroup
	for range 4 {
		client, server := dialThrough(t, p, l)
		connections.Go(func() { echo(server) })
		connections.Go(func() {
			assertEchoesInOrder(t, client)
			client.Close()
		})
	}
	connections.Wait()
}

// keepTogglingFaults delays, holds and releases one direction in quick succession until ctx is done.
func keepTogglingFaults(ctx context.Context, p *proxy.Proxy, dir proxy.Direction) {
	for ctx.Err() == nil {
		p.Delay(dir, time.Duration(rand.IntN(300))*time.Microsecond)
		p.Hold(dir)
		p.Stats() // for the race detector
		p.Release(dir)
		time.Sleep(100 * time.Microsecond)
	}
}

// echo sends back everything that it receives, and then closes conn.
func echo(conn net.Conn) {
	io.Copy(conn, conn)
	conn.Close()
}

// assertEchoesInOrder streams numbered lines to an echo server, and checks that they return in order.
func assertEchoesInOrder(t *testing.T, conn net.Conn) {
	const lines = 2000
	var sender sync.WaitGroup
	defer sender.Wait()
	sender.Go(func() {
		for i := range lines {
			fmt.Fprintf(conn, "line %d\n", i)
		}
	})

	replies := bufio.NewReader(conn)
	for i := range lines {
		got, err := replies.ReadString('\n')
		assert.NoError(t, err)
		if !assert.Equal(t, fmt.Sprintf("line %d\n", i), got) {
			return
		}
	}
}
