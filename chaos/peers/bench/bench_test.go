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

	"github.com/quorumlock/quorumlock/internal/testenv"
)

var must = testenv.NoError

func TestTableDividesWithinARound(t *testing.T) {
	s := section{ratios: true, conditions: []condition{{format: formatThroughput}}}
	// The machine is slow in the second round, and etcd alone in the third.
	samples := results{onFive: {100, 10, 100}, onEtcd: {50, 5, 4}}

	got := s.table(groups[0], []results{samples})[1:]

	want := table{{onFive.name, "100"}, {onEtcd.name, "5 (2.00:1)"}}
	if !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("got rows %q, want %q", got, want)
	}
}

func TestFormatPercentilesCountsRoundTripsOfTheQuorum(t *testing.T) {
	if got, want := formatPercentiles(regions, []float64{30, 60, 45}), "1.50 / 2.00"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTightLoopGivesEachClientItsOwnCallers(t *testing.T) {
	var calls [3]atomic.Int64
	var clients []locker
	for i := range calls {
		clients = append(clients, func(context.Context, string) (func() error, error) {
			calls[i].Add(1)
			return func() error { return nil }, nil
		})
	}
	_, err := tightLoop(len(clients), 2).run(t.Context(), clients, 0)
	must(t, err)
	for i := range calls {
		if n := calls[i].Load(); n != 2 {
			t.Errorf("client %d has made %d pairs, want one for each of two callers", i, n)
		}
	}
}

func TestArriveDoesNotWaitForEarlierCallers(t *testing.T) {
	allArrived := make(chan struct{})
	var plan []time.Duration
	waits, err := arrive(func(_ int, held func()) error {
		<-allArrived
		held()
		return nil
	}, 800, 0, func(planned time.Duration) bool {
		if planned > 50*time.Millisecond {
			close(allArrived)
			return false
		}
		plan = append(plan, planned)
		return true
	})
	must(t, err)
	if len(waits) != len(plan) || len(plan) < 25 || len(plan) > 55 {
		t.Errorf("%d samples of %d callers, want about 40", len(waits), len(plan))
	}
	if longest, last := slices.Max(waits), milliseconds(slices.Max(plan)); longest < last {
		t.Errorf("the first caller waited %v ms, but the last one arrived after %v ms", longest, last)
	}
}

func TestHandOverRefusesALockThatDoesNotExclude(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		noLock := func(context.Context, string) (func() error, error) { return func() error { return nil }, nil }
		if gap, err := handOver(t.Context(), noLock, noLock); err == nil {
			t.Errorf("it measured %v", gap)
		}
	})
}

func TestLinkDelaysTheHandshakeAndTheReply(t *testing.T) {
	const roundTrip = 10 * time.Millisecond
	server, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer server.Close()
	l := &link{target: server.Addr().String()}
	l.roundTrip.Store(int64(roundTrip))
	client, relayed := net.Pipe()
	start := time.Now()
	go l.serve(relayed)
	conn, err := server.Accept()
	must(t, err)
	_, err = io.WriteString(conn, "reply")
	must(t, err)
	must(t, conn.Close())
	reply, err := io.ReadAll(client)
	must(t, err)
	if took := time.Since(start); string(reply) != "reply" || took < 2*roundTrip {
		t.Errorf("got %q after %v, want the reply after two round trips", reply, took)
	}
}
