// Package bench is plumbing of the chaos harness: it compares the speed of quorumlock with that of
// redsync, redislock, rueidislock and etcd, on servers that it starts itself. docs/design/measuring.md
// explains what it measures and how.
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
