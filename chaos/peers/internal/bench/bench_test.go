package bench

import (
	"context"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The benchmark measures every library once per round. The table divides the throughputs within each
// round and shows the median ratio, so that a slow spell of the machine does not skew the comparison.
func TestTableDividesWithinARound(t *testing.T) {
	s := section{ratios: true, conditions: []condition{{format: formatThroughput}}}
	// The machine is slow in the second round, and etcd alone in the third.
	samples := results{onFive: {100, 10, 100}, onEtcd: {50, 5, 4}}
	// This group compares quorumlock with etcd and redsync. redsync has no samples, so it gets no row.
	fiveMasters := groups[0]

	got := s.table(fiveMasters, []results{samples})[1:] // without the header

	// The ratios are 2, 2 and 25. Dividing the median throughputs would give 100/5 = 20 instead.
	want := table{
		{onFive.name, "100"},
		{onEtcd.name, "5 (2.00:1)"},
	}
	assert.Equal(t, want, got)
}

func TestFormatPercentilesCountsQuorumRoundTrips(t *testing.T) {
	latenciesMS := []float64{30, 60, 45} // across regions, a round trip to the quorum takes 30 ms

	// The median is 45 ms, and the 99th percentile is 60 ms.
	assert.Equal(t, "1.50 / 2.00", formatPercentiles(regions, latenciesMS))
}

func TestTightLoopGivesEachClientItsOwnCallers(t *testing.T) {
	const callersPerClient = 2
	var calls [3]atomic.Int64
	var clients []locker
	for i := range calls {
		clients = append(clients, func(context.Context, string) (func() error, error) {
			calls[i].Add(1)
			return func() error { return nil }, nil
		})
	}

	// With a duration of 0, each caller acquires the lock exactly once.
	_, err := tightLoop(len(clients), callersPerClient).run(t.Context(), clients, 0)

	require.NoError(t, err)
	for i := range calls {
		assert.Equal(t, int64(callersPerClient), calls[i].Load(), "acquisitions of client %d", i)
	}
}

func TestHotLockUsesOneNameAndEndsDespiteAStarvedCaller(t *testing.T) {
	var names []string
	winner := func(_ context.Context, name string) (func() error, error) {
		names = append(names, name)
		return func() error { return nil }, nil
	}
	waiter := func(ctx context.Context, _ string) (func() error, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}

	perSecond, err := hotLock(2, 1).run(t.Context(), []locker{winner, waiter}, 5*hotHold)

	require.NoError(t, err)
	assert.Positive(t, perSecond[0])
	assert.Len(t, slices.Compact(names), 1, "different names")
}

// If arrivals waited for earlier callers, a slow lock would get less load, which would hide its delays.
// Here no caller gets its lock until the last one has arrived, so the main check is that arrive returns
// at all: if it waited for a caller, the test would hang.
func TestArriveDoesNotWaitForEarlierCallers(t *testing.T) {
	const perSecond, window = 800, 50 * time.Millisecond
	const wantCallers, tolerance = 40, 15 // 800/s for 50 ms, at random times
	const seed = 0
	gate := &arrivalGate{window: window, opened: make(chan struct{})}

	waits, err := arrive(gate.acquire, perSecond, seed, gate.recordArrivalOrOpen)

	require.NoError(t, err)
	assert.InDelta(t, wantCallers, len(gate.arrivals), tolerance, "number of callers")
	assert.Len(t, waits, len(gate.arrivals))
	lastArrival := milliseconds(slices.Max(gate.arrivals))
	assert.GreaterOrEqual(t, slices.Max(waits), lastArrival, "the first caller must wait for the last one")
}

// An arrivalGate is a fake lock that blocks all callers until the window for arrivals is over.
type arrivalGate struct {
	window   time.Duration
	arrivals []time.Duration // since the start
	opened   chan struct{}
}

// acquire waits until the gate opens, and then calls held.
func (g *arrivalGate) acquire(_ int, held func()) error {
	<-g.opened
	held()
	return nil
}

// recordArrivalOrOpen records an arrival within the window. For a later one, it opens the gate and
// returns false, which ends the arrivals.
func (g *arrivalGate) recordArrivalOrOpen(at time.Duration) bool {
	if at > g.window {
		close(g.opened)
		return false
	}
	g.arrivals = append(g.arrivals, at)
	return true
}

// handOver measures the gap between a holder's release and a waiter's grant. A lock that lets the
// waiter in before the release would have a negative gap, and look faster than any real lock.
func TestHandOverRefusesALockThatDoesNotExclude(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		noLock := func(context.Context, string) (func() error, error) { return func() error { return nil }, nil }

		gap, err := handOver(t.Context(), noLock, noLock)

		assert.Error(t, err, "measured a gap of %v", gap)
	})
}

// A link simulates network latency. The test plays both the client and the server:
//
//	client <-pipe-> relayed (the link) <-TCP-> server
func TestLinkDelaysTheHandshakeAndTheReply(t *testing.T) {
	const roundTrip = 10 * time.Millisecond
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	l := &link{target: listener.Addr().String()}
	l.roundTrip.Store(int64(roundTrip))
	client, relayed := net.Pipe()

	start := time.Now()
	go l.serve(relayed)
	server, err := listener.Accept()
	require.NoError(t, err)
	_, err = io.WriteString(server, "reply")
	require.NoError(t, err)
	require.NoError(t, server.Close())
	reply, err := io.ReadAll(client)
	require.NoError(t, err)

	assert.Equal(t, "reply", string(reply))
	assert.GreaterOrEqual(t, time.Since(start), 2*roundTrip, "one round trip for the handshake, and one for the reply")
}
