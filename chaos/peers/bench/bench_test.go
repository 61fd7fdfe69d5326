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

// The table shows the median of each round's ratio, so that a slow round does not skew the comparison.
func TestTableDividesWithinARound(t *testing.T) {
	s := section{ratios: true, conditions: []condition{{format: formatThroughput}}}
	// The machine is slow in the second round, and etcd alone in the third.
	samples := results{onFive: {100, 10, 100}, onEtcd: {50, 5, 4}}

	fiveMasters := groups[0]
	got := s.table(fiveMasters, []results{samples})[1:] // without the header

	want := table{{onFive.name, "100"}, {onEtcd.name, "5 (2.00:1)"}} // the median of the ratios 2, 2 and 25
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

// If arrivals waited for earlier callers, a slow lock would get less load, which would hide its delays.
func TestArriveDoesNotWaitForEarlierCallers(t *testing.T) {
	const perSecond, window = 800, 50 * time.Millisecond
	const wantCallers, tolerance = 40, 15 // 800/s for 50 ms, at random times
	const seed = 0
	allArrived := make(chan struct{})
	blockUntilAllArrived := func(_ int, held func()) error {
		<-allArrived
		held()
		return nil
	}
	var plan []time.Duration
	withinWindow := func(planned time.Duration) bool {
		if planned > window {
			close(allArrived)
			return false
		}
		plan = append(plan, planned)
		return true
	}

	waits, err := arrive(blockUntilAllArrived, perSecond, seed, withinWindow)

	require.NoError(t, err)
	assert.InDelta(t, wantCallers, len(plan), tolerance, "number of callers")
	assert.Len(t, waits, len(plan))
	lastArrival := milliseconds(slices.Max(plan))
	assert.GreaterOrEqual(t, slices.Max(waits), lastArrival, "the first caller must wait for the last one")
}

func TestHandOverRefusesALockThatDoesNotExclude(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		noLock := func(context.Context, string) (func() error, error) { return func() error { return nil }, nil }

		gap, err := handOver(t.Context(), noLock, noLock)

		assert.Error(t, err, "measured a gap of %v", gap)
	})
}

func TestLinkDelaysTheHandshakeAndTheReply(t *testing.T) {
	const roundTrip = 10 * time.Millisecond
	server, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer server.Close()
	l := &link{target: server.Addr().String()}
	l.roundTrip.Store(int64(roundTrip))
	client, relayed := net.Pipe()

	start := time.Now()
	go l.serve(relayed)
	conn, err := server.Accept()
	require.NoError(t, err)
	_, err = io.WriteString(conn, "reply")
	require.NoError(t, err)
	require.NoError(t, conn.Close())
	reply, err := io.ReadAll(client)
	require.NoError(t, err)

	assert.Equal(t, "reply", string(reply))
	assert.GreaterOrEqual(t, time.Since(start), 2*roundTrip, "one round trip for the handshake, and one for the reply")
}
