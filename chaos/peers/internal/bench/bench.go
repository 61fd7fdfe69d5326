// Package bench benchmarks quorumlock against redsync, redislock, rueidislock and etcd, on servers
// that it starts itself. It is an implementation detail of the chaos harness.
//
// Running "make bench" produces the comparisons in docs/results/speed.md. Afterward, you can run
// either of its two parts separately, or for longer:
//
//	out/peers bench --rounds 15 --interval 2s --redlock out/redlock
//	out/peers contend --rounds 5 --processes 2,10,50
//
// The lock libraries being compared are called contenders. Each measurement is repeated for several
// rounds, and within a round the contenders take turns. Throughput is reported as the median across
// rounds, while percentiles are computed from the samples of all rounds. A ratio is the median of
// the per-round ratios, so dividing two reported throughputs may give a slightly different number.
//
// # Contenders
//
// Every contender uses a 10 s lease and opens its connections before the measurement begins.
// Timeouts are long enough that no request hits them. redsync uses its default retry delays, and
// its "fail fast" variant does not wait for the slowest masters. redislock retries every 100 ms.
// Both redislock and rueidislock run on a single master, so they are compared with quorumlock on a
// single master.
//
// redsync and redislock run both on a plain go-redis client and on clients that batch requests:
// go-redis's experimental AutoPipeline in half and in full duplex and, for redsync, rueidis. See
// contenders.go and drivers.go for the complete settings.
//
// If an acquisition or a release fails, the benchmark stops with an error, except in a burst or an overload.
//
// # Networks
//
// A relay process simulates network latency by delaying each reply and each new connection by one
// round trip.
//
//	round trips to the  to etcd's     from the leader to the
//	five masters, ms    leader, ms    other members, ms
//	1, 1, 1.5, 2, 2     1             1.5, 2
//	1, 1, 30, 30, 70    1             30, 70
//	20, 20, 20, 20, 20  20            no delay
//	loopback, no relay  not measured
//
// The third master to reply completes the quorum, and single-master contenders use that master.
// etcd's leader is its nearest member, which is the best case for etcd.
//
// A figure in round trips is the measured time divided by the third master's delay.
//
// The clients, the servers and the relay share one machine's CPUs and disk, which favors contenders
// that need fewer servers or fewer packets. The servers store their data in TMPDIR, so fsync is
// free if that folder is in memory.
//
// # Loads
//
// "Acquire at 200 locks/s": Callers arrive at random times, and each acquires a lock with a new
// name. A caller starts on schedule even if earlier callers have not finished. Otherwise a slow
// contender would receive fewer calls and appear faster than it is. At most 64 callers run at once,
// and any wait that this limit causes counts toward a caller's latency.
//
// "Handover": One client releases a lock that a second client is waiting for. The figure is the
// median time from the start of the release until the second client holds the lock. Meanwhile, each
// client also acquires 100 other locks per second.
//
// "Throughput": Each caller acquires and releases locks in a tight loop, using a new name each
// time. All callers share one client, except in the 32-client column, which models 32 processes.
// Those clients run in a single program but share no connections.
//
// "More calls than a client can serve": In a burst, all callers start at once, with a deadline of 20 s. In an
// overload, calls with a deadline of 1 s arrive for 4 s, at 1.5 times the rate that this contender has just
// reached with 128 callers, and the last 2 s count. Only successful pairs count.
// quorumlock has its default master timeout of 500 ms, and the peers keep their long ones.
//
// "One hot lock": All callers want the same lock. Each holds it for 1 ms, releases it, and asks for it
// again at once. The figure does not show whether every caller is served; "One lock, many processes" does.
// etcd is left out, because its mutex does not exclude callers that share a session.
//
// "redlock run": The benchmark runs echo under the command and measures the median time until its
// output appears. Each subsequent row adds one condition to the row above, and shows the total time.
//
// "One lock, many processes": The processes compete for 2.5 s for one lock on five loopback
// masters. Each process requests the lock again as soon as it releases it. The worst wait includes
// calls still waiting when time runs out. "Fewest grants" is the number of grants to the least
// successful process. Polls by waiters do not count as attempts.
//
// To profile the client, run:
//
//	go test ./redlock -run '^$' -bench Pair -cpuprofile cpu.out
package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"runtime"
	"time"

	"go.etcd.io/etcd/api/v3/version"

	"github.com/quorumlock/quorumlock/chaos/peers/internal/locks"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// Settings specifies how long a benchmark runs and which programs it starts.
type Settings struct {
	Rounds   int           // number of times each contender runs
	Interval time.Duration // how long a contender runs in each round
	Peers    string        // path to the peers binary
	Redlock  string        // path to the redlock binary; if empty, its startup is not measured
}

// Compare benchmarks all contenders, writing the results to out as Markdown and status messages to
// progress.
func Compare(ctx context.Context, s Settings, out, progress io.Writer) (err error) {
	if s.Rounds < 1 || s.Interval <= 0 {
		return errors.New("--rounds and --interval must be positive")
	}
	b := &testbed{Settings: s}
	defer func() { err = errors.Join(err, b.close()) }()
	if err := b.start(ctx); err != nil {
		return err
	}
	if err := b.describe(ctx, out); err != nil {
		return err
	}
	if err := b.compareContenders(ctx, out, progress); err != nil {
		return err
	}
	t := table{{"operation", "cost"}}
	for _, measure := range []func(context.Context) (table, error){b.manyNames, b.commandStart, b.slotExtension} {
		rows, err := measure(ctx)
		if err != nil {
			return err
		}
		t = append(t, rows...)
	}
	t.write(out, "Other operations")
	return nil
}

// compareContenders measures every condition and then prints each group's tables.
func (b *testbed) compareContenders(ctx context.Context, out, progress io.Writer) error {
	columns := make([][]results, len(sections))
	for i, s := range sections {
		for _, c := range s.conditions {
			what := fmt.Sprintf("%s: %s, %v", s.title, c.name, c.network)
			fmt.Fprintln(progress, "measuring", what)
			r, err := b.measure(ctx, c)
			if err != nil {
				return fmt.Errorf("%s: %w", what, err)
			}
			columns[i] = append(columns[i], r)
		}
	}
	for _, g := range groups {
		for i, s := range sections {
			s.table(g, columns[i]).write(out, s.heading(g))
		}
	}
	return nil
}

// describe prints the software versions and the latency that the relay and this machine's disk add
// to a round trip.
func (b *testbed) describe(ctx context.Context, out io.Writer) error {
	versions, err := masters.ProcessForBenchmarks.Available(ctx)
	if err != nil {
		return err
	}
	for _, library := range []string{"go-redsync/redsync", "redis/rueidis", "bsm/redislock", "redis/go-redis"} {
		versions += ", " + path.Base(locks.Library("github.com/"+library))
	}
	at, err := b.use(ctx, zones)
	if err != nil {
		return err
	}
	master := b.open(at.masters)[middle]
	took, err := medianTimes(20*b.Rounds,
		func() error { return master.Ping(ctx).Err() },
		func() error { return master.Set(ctx, newName(), "", ttl).Err() })
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%d rounds of %v on %d CPUs, with %s, %s, etcd %s.\n",
		b.Rounds, b.Interval, runtime.NumCPU(), runtime.Version(), versions, version.Version)
	fmt.Fprintf(out, "Over a link of %.1f ms, PING took %.2f ms, and SET with fsync %.2f ms.\n",
		zones.quorumMS(), took[0], took[1])
	return nil
}
