package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/speed"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// Upper bounds on the flags, so that a typo cannot put the masters under load for a day.
const (
	maxBenchClients  = 256
	maxBenchPairs    = 1_000_000
	maxBenchDuration = 10 * time.Minute
)

// A bench measures how long it takes to acquire and release locks. A pair is one acquisition and
// the matching release.
type bench struct {
	masters  masterFlags
	clients  int
	pairs    int           // maximum number of pairs per phase
	duration time.Duration // maximum duration of each phase
	ttl      time.Duration
	prefix   string // prefix of all lock names
}

func benchCommand(env []string) *cobra.Command {
	b := bench{masters: masterFlags{env: env, acquires: true}}
	cmd := &cobra.Command{
		Use:   "bench [flags]",
		Short: "Measure lock latency and throughput",
		Long: `Measure how long it takes to acquire and release a lock. In the first phase, each client has its own
lock. In the second, all clients share one lock, so the time to acquire it includes waiting for the
others. Each phase stops after --duration or after --count acquire/release pairs.

bench writes only keys that start with redlock-bench: and a random string. It deletes them when it
finishes; if that fails, they expire. It puts as much load on the masters as it can, so consider the
effect on their other clients.

Exit status:
    0  success
   64  usage error
   69  too few masters replied
   70  some pairs failed
   78  the masters must not be used together
  128+ terminated by a signal (128 plus the signal number)`,
		Example: `  redlock bench
  redlock bench --clients 32 --duration 30s --count 1000000`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case b.clients < 1 || b.clients > maxBenchClients:
				return fmt.Errorf("--clients %d is not between 1 and %d", b.clients, maxBenchClients)
			case b.pairs < 1 || b.pairs > maxBenchPairs:
				return fmt.Errorf("--count %d is not between 1 and %d", b.pairs, maxBenchPairs)
			case b.duration <= 0 || b.duration > maxBenchDuration:
				return fmt.Errorf("--duration %v is not between 0 and %v", b.duration, maxBenchDuration)
			}
			if err := b.masters.checkTTL(b.ttl); err != nil {
				return err
			}
			return b.run(cmd)
		},
	}
	f := cmd.Flags()
	f.IntVar(&b.clients, "clients", 8, "number of concurrent clients, each with its own connections")
	f.DurationVar(&b.duration, "duration", 5*time.Second, "maximum duration of each phase")
	f.IntVar(&b.pairs, "count", 100_000, "maximum number of pairs in each phase")
	f.DurationVar(&b.ttl, "ttl", redlock.DefaultTTL, "the lease duration")
	b.masters.addTo(cmd)
	b.masters.addRejoinDelay(cmd)
	return cmd
}

// run implements redlock bench. It measures uncontended locks, then a single contended lock, and
// finally deletes its keys.
func (b *bench) run(cmd *cobra.Command) error {
	cleaner, err := b.masters.connectUnchecked(cmd)
	if err != nil {
		return err
	}
	defer cleaner.close()
	ctx, stop := signalContext()
	defer stop()

	clients := make([]*redlock.Client, b.clients)
	for i := range clients {
		c, err := b.masters.dial() // separate connections, as if each client were its own process
		if err != nil {
			return err
		}
		defer c.close()
		// Twice the TTL is the shortest retention that the client accepts.
		opts := append(leaseOptions(b.ttl), redlock.WithFenceRetention(2*b.ttl))
		if clients[i], err = b.masters.newClient(c, opts...); err != nil {
			return err
		}
		defer clients[i].Close()
	}
	if _, err := clients[0].Check(ctx); err != nil && ctx.Err() == nil {
		if errors.Is(err, redlock.ErrUnfit) {
			return exitError{exitUnfit, err}
		}
		return err
	}
	b.prefix = "redlock-bench:" + rand.Text()[:8] + ":"
	defer func() {
		for _, c := range clients {
			c.Close() // ensures that no request recreates a deleted key
		}
		b.deleteKeys(cleaner)
	}()
	failed := 0
	for _, phase := range []struct {
		title string
		name  func(client int) string
	}{
		{"a lock for each client", b.ownLock},
		{"one lock for all", func(int) string { return b.sharedLock() }},
	} {
		activity := fmt.Sprintf("measuring %s (--duration %v)", phase.title, b.duration)
		done := explainIfSlow(cmd.ErrOrStderr(), activity)
		// Warm up: open the connections and load the script.
		b.measure(ctx, clients, phase.name, speed.AtLeast(1, 0))
		var begun atomic.Int64
		more := func(speed.Times) bool { return begun.Add(1) <= int64(b.pairs) }
		t := b.measure(ctx, clients, phase.name, more)
		done()
		t.print(cmd.OutOrStdout(), fmt.Sprintf("%s (%d clients)", phase.title, b.clients))
		failed += t.failed
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case len(t.Acquire) == 0 && errors.Is(t.err, redlock.ErrNoQuorum):
			return t.err
		case len(t.Acquire) == 0 && t.err != nil:
			return exitError{exitInternal, t.err}
		}
	}
	if failed > 0 {
		return exitError{status: exitInternal}
	}
	return nil
}

func (b *bench) ownLock(client int) string { return fmt.Sprintf("%s%d", b.prefix, client) }

func (b *bench) sharedLock() string { return b.prefix + "all" }

// times holds the results of one benchmark phase.
type times struct {
	speed.Times
	failed int
	err    error // most recent failure
	total  time.Duration
}

// measure runs pairs on all clients until more returns false or b.duration elapses.
func (b *bench) measure(ctx context.Context, clients []*redlock.Client, name func(int) string, more func(speed.Times) bool) (t times) {
	ctx, cancel := context.WithTimeout(ctx, b.duration)
	defer cancel()
	var mu sync.Mutex
	callers := make(speed.Callers, len(clients))
	keepGoing := func(own speed.Times) bool { return ctx.Err() == nil && more(own) }
	t.total = callers.Run(keepGoing, func(i int, held func()) error {
		l, err := clients[i].Acquire(ctx, name(i))
		phaseOver := err != nil && ctx.Err() != nil // the phase is over; not a failure
		if err == nil {
			held()
			err = l.Release(context.WithoutCancel(ctx))
		}
		mu.Lock()
		defer mu.Unlock()
		if err != nil && !phaseOver {
			t.failed++
			t.err = err
		} else if errors.Is(err, redlock.ErrNoQuorum) {
			t.err = err // shown if no pair succeeded
		}
		return err
	})
	t.Times = callers.Sum()
	return t
}

// print writes the throughput and latency percentiles to w.
func (t *times) print(w io.Writer, title string) {
	pairs := len(t.Acquire)
	fmt.Fprintf(w, "%s: %d pairs in %v, %.0f per second",
		title, pairs, t.total.Round(time.Millisecond), float64(pairs)/t.total.Seconds())
	if t.failed > 0 {
		fmt.Fprintf(w, ", %d failed: %s", t.failed, describe(t.err))
	}
	fmt.Fprintln(w)
	if pairs == 0 {
		return
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "\tp50\tp90\tp99\tmax\t")
	for _, row := range []struct {
		title string
		times []time.Duration
	}{{"acquire", t.Acquire}, {"release", t.Release}} {
		fmt.Fprintf(table, "  %s\t", row.title)
		for _, percent := range []int{50, 90, 99, 100} {
			fmt.Fprintf(table, "%v\t", speed.Percentile(row.times, percent).Round(time.Microsecond))
		}
		fmt.Fprintln(table)
	}
	table.Flush()
}

// deleteKeys deletes every key the benchmark may have left behind. On an unresponsive master, the
// keys expire within twice the TTL, except that a master keeps every counter for at least 5 s.
func (b *bench) deleteKeys(c connections) {
	var keys []string
	add := func(name string) {
		keys = append(keys, name, transport.CounterKey(name), transport.TokenKey(name), transport.WaitersKey(name))
	}
	add(b.sharedLock())
	for i := range b.clients {
		add(b.ownLock(i))
	}
	ctx, cancel := context.WithTimeout(context.Background(), answerTimeout(c...))
	defer cancel()
	await.Each(c, func(master redis.UniversalClient) error {
		return master.Del(ctx, keys...).Err()
	})
}
