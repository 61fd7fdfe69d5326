// Package bench is plumbing of the chaos harness: it compares the speed of quorumlock with that of
// redsync, redislock, rueidislock and etcd, on servers that it starts itself.
//
// The command "make bench" measures all the figures of docs/results/speed.md. Afterward you can run each of its two
// parts alone, or for longer:
//
//	out/peers bench --rounds 15 --interval 2s --redlock out/redlock
//	out/peers contend --rounds 5 --processes 2,10,50
//
// The lock libraries that the benchmark compares are called contenders. The benchmark repeats each measurement in
// several rounds, and in each round the contenders run one after the other. A reported rate is the median of the
// rounds, and a percentile is computed from the samples of all rounds. A ratio is the median of the rounds' ratios, so
// dividing two reported rates may give a slightly different number.
//
// # Contenders
//
// Every contender has a lease of 10 s, and opens its connections before the measurement begins. The timeouts are so
// long that no request reaches them. redsync keeps its default delays between attempts, and "fail fast" means that
// redsync does not wait for the slowest masters. redislock retries every 100 ms. It and rueidislock run on one master,
// so the benchmark compares them with quorumlock on one master. contenders.go has all settings.
//
// # Networks
//
// A relay process simulates the distance by delaying each reply and each new connection by one round trip.
//
//	network            round trips to the  to etcd's   from the leader to the
//	                   five masters, ms    leader, ms  other members, ms
//	1 to 2 ms away     1, 1, 1.5, 2, 2     1           1.5, 2
//	quorum 30 ms away  1, 1, 30, 30, 70    1           30, 70
//	20 ms away         20, 20, 20, 20, 20  20          no delay
//	loopback           no relay            not measured
//
// The third master to answer completes the quorum. A contender that needs only one master uses the third master. etcd's
// leader is the nearest member, which is the best case for etcd.
//
// To give a figure in round trips, the benchmark divides the measured time by the delay of the third master.
//
// The clients, the servers and the relay share the processors and the disk of one machine. This sharing favors
// contenders that need fewer servers or fewer packets. The servers keep their data in TMPDIR, so fsync costs nothing if
// that folder is in memory.
//
// # Loads
//
// "Round trips to acquire": Callers arrive at random times, and each takes a lock with a new name. A caller starts on
// time even if earlier callers have not finished. Otherwise a slow contender would receive fewer calls, and so look
// faster than it is.
//
// "Handover": One client releases a lock for which a second client waits. The figure is the median time from the start
// of the release until the second client has the lock. Meanwhile, each client also takes 100 other locks per second.
//
// "Pairs per second": Each caller takes a lock with a new name, releases it, and starts again at once. All callers
// share one client, except in the row with 32 clients, which stands for 32 processes. Those clients run in one program,
// but share no connection.
//
// The benchmark runs echo under "redlock run", and measures the median time until the output appears. Each further row
// shows how much time one more condition adds to the row above.
//
// "One lock, many processes": The processes compete for one lock on five masters on loopback, for 2.5 s. Each process
// asks again as soon as it has released the lock. The worst wait includes calls that were still waiting at the end.
// "Fewest grants" is the count of the least successful process. The polls of waiters do not count as attempts.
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

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/peers/locks"
)

// Settings say how long a comparison measures, and which programs it starts.
type Settings struct {
	Rounds   int           // how often each contender runs
	Interval time.Duration // how long a contender runs in each round
	Peers    string        // the path of the program peers
	Redlock  string        // the path of the program redlock; if it is empty, its start is not measured
}

// Compare runs all contenders and prints Markdown to out. It reports its progress to progress.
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
	for _, section := range sections {
		t := table{{""}}
		for _, c := range contenders {
			t[0] = append(t[0], c.name)
		}
		for _, c := range section.conditions {
			fmt.Fprintln(progress, "measuring", c.name)
			r, err := b.measure(ctx, c)
			if err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			t = append(t, c.rows(c, r)...)
		}
		t.write(out, section.title)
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

// describe prints the versions, and what the relay and the disk of this machine add to a round trip.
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
	fmt.Fprintf(out, "%d rounds of %v on %d CPUs, with %s, %s, etcd %s.\n", b.Rounds, b.Interval, runtime.NumCPU(), runtime.Version(), versions, version.Version)
	fmt.Fprintf(out, "Over a link of %.1f ms, PING took %.2f ms, and SET with fsync %.2f ms.\n", zones.quorumMS(), took[0], took[1])
	return nil
}
