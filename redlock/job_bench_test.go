package redlock_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

// BenchmarkEvery measures, on five masters, the time from the beginning of a period until its last job starts, and the
// masters' work for each job. In the baseline, one instance sleeps until the same moments, and then acquires two plain
// locks for each job. One iteration is one period, so run it with -benchtime=5x.
func BenchmarkEvery(b *testing.B) {
	var period time.Duration
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.DiscardHandler)) // each new job warns that it starts with the next period

	every := func(ctx context.Context, locks *redlock.Client, name string, job periodicJob) {
		assert.ErrorIs(b, locks.Every(ctx, name, period, 0, job), context.Canceled)
	}
	baseline := func(ctx context.Context, locks *redlock.Client, name string, job periodicJob) {
		for ctx.Err() == nil {
			due := time.Now().Truncate(period).Add(period)
			select {
			case <-ctx.Done():
			case <-time.After(time.Until(due)):
				locks.Do(ctx, name, func(ctx context.Context, _ *redlock.Lock) error {
					return locks.Do(ctx, name+due.String(), func(ctx context.Context, _ *redlock.Lock) error {
						return job(ctx, due)
					})
				})
			}
		}
	}
	for _, size := range []struct{ jobs, instances int }{{1, 1}, {1, 3}, {1, 30}, {1000, 1}, {1000, 3}} {
		period = time.Duration(1+size.jobs/500) * time.Second // long enough for all jobs
		b.Run(fmt.Sprintf("jobs=%d/instances=%d", size.jobs, size.instances), func(b *testing.B) {
			c := startServers(b, 5)
			base := c.measurePeriods(b, period, size.jobs, 1, baseline)
			got := c.measurePeriods(b, period, size.jobs, size.instances, every)

			b.ReportMetric(float64(got.delay), "ns/op")
			b.ReportMetric(float64(base.delay), "base-ns/op")
			b.ReportMetric(float64(got.delay)/float64(base.delay), "x-base")
			b.ReportMetric(got.commands, "commands/job")
			b.ReportMetric(base.commands, "base-commands/job")
		})
	}
}

type periodCost struct {
	delay    time.Duration // the median over the periods
	commands float64       // on one master, including the commands of scripts
}

// measurePeriods calls run for each job on each instance, and measures b.N periods.
func (c *cluster) measurePeriods(b *testing.B, period time.Duration, jobs, instances int,
	run func(context.Context, *redlock.Client, string, periodicJob),
) periodCost {
	first := time.Now().Truncate(period).Add(2 * period) // the periods before it are a warm-up
	var mu sync.Mutex
	delays, runs := make([]time.Duration, b.N), 0
	record := func(_ context.Context, due time.Time) error {
		mu.Lock()
		defer mu.Unlock()
		if i := int(due.Sub(first) / period); 0 <= i && i < b.N {
			delays[i] = time.Since(due)
			runs++
		}
		return nil
	}
	commandsAt := func(t time.Time) float64 {
		time.Sleep(time.Until(t))
		n, err := strconv.ParseFloat(c.direct[0].InfoMap(b.Context()).Item("Stats", "total_commands_processed"), 64)
		require.NoError(b, err)
		return n
	}

	var callers sync.WaitGroup
	defer callers.Wait()
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	for range instances {
		locks := c.connectAs("")
		for job := range jobs {
			callers.Go(func() { run(ctx, locks, fmt.Sprint(first.Unix(), ":", job), record) })
		}
	}
	start := first.Add(-period / 20)
	before := commandsAt(start)
	commands := commandsAt(start.Add(time.Duration(b.N)*period)) - before

	mu.Lock()
	defer mu.Unlock()
	require.Equal(b, jobs*b.N, runs, "each job must run once in each period")
	slices.Sort(delays)
	return periodCost{delays[b.N/2], commands / float64(runs)}
}
