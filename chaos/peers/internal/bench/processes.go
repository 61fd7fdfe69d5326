package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// CompareProcesses benchmarks processes competing for a single lock, once for each process count in
// sizes, and writes a Markdown table to out.
func CompareProcesses(ctx context.Context, s Settings, sizes []int, out io.Writer) (err error) {
	if s.Rounds < 1 || s.Interval <= 0 || len(sizes) == 0 || slices.Min(sizes) < 1 {
		return errors.New("--rounds, --interval and --processes must be positive")
	}
	var started closers
	defer func() { err = errors.Join(err, started.close()) }()
	c := contest{Settings: s}
	if c.fleet, err = started.startFleet(ctx, masters.NoPersistence); err != nil {
		return err
	}
	for range slices.Max(sizes) {
		worker, err := startProgram[outcome](&started, s.Peers, append([]string{"worker"}, c.fleet.addrs()...)...)
		if err != nil {
			return err
		}
		// A worker's first outcome signals that it is connected.
		if _, err := worker.receive(ctx); err != nil {
			return err
		}
		c.workers = append(c.workers, worker)
	}
	t := table{{"processes, hold", "grants/s", "ratio", "attempts per grant", "worst wait ms", "fewest grants"}}
	for _, n := range sizes {
		for _, hold := range []time.Duration{time.Millisecond, 20 * time.Millisecond} {
			row, err := c.row(ctx, n, hold)
			if err != nil {
				return err
			}
			t = append(t, row)
		}
	}
	t.write(out, "One lock, many processes: quorumlock / redsync")
	return nil
}

// A contest holds the masters and worker processes used by CompareProcesses.
type contest struct {
	Settings
	fleet   fleet
	workers []*program[outcome]
}

// A score holds one library's measurements, with one element per round.
type score struct{ grantsPerSecond, attemptsPerGrant, worstWaitMS, fewestGrants []float64 }

// row measures the two libraries alternately and returns a table row of the medians.
func (c contest) row(ctx context.Context, processes int, hold time.Duration) ([]string, error) {
	var ours, rival score
	for _, s := range slices.Repeat([]*score{&ours, &rival}, c.Rounds) {
		if err := c.round(ctx, processes, job{Lock: rand.Text(), Redsync: s == &rival, Hold: hold}, s); err != nil {
			return nil, err
		}
	}
	return []string{
		fmt.Sprint(processes, ", ", hold),
		fmt.Sprintf("%.0f / %.0f", median(ours.grantsPerSecond), median(rival.grantsPerSecond)),
		fmt.Sprintf("%.2f", ratio(ours.grantsPerSecond, rival.grantsPerSecond)),
		fmt.Sprintf("%.2f / %.2f", median(ours.attemptsPerGrant), median(rival.attemptsPerGrant)),
		fmt.Sprintf("%.0f / %.0f", median(ours.worstWaitMS), median(rival.worstWaitMS)),
		fmt.Sprintf("%.0f / %.0f", median(ours.fewestGrants), median(rival.fewestGrants)),
	}, nil
}

// round starts j simultaneously in the given number of processes and appends the results to s.
func (c contest) round(ctx context.Context, processes int, j job, s *score) error {
	master := c.fleet[0].Client()
	if err := master.ConfigResetStat(ctx).Err(); err != nil {
		return err
	}
	j.Start = time.Now().Add(10 * time.Millisecond)
	j.End = j.Start.Add(c.Interval)
	outcomes := make([]outcome, processes)
	workers, working := errgroup.WithContext(ctx)
	for i := range processes {
		workers.Go(func() (err error) {
			outcomes[i], err = c.workers[i].ask(working, j)
			return err
		})
	}
	if err := workers.Wait(); err != nil {
		return err
	}
	total, fewest := outcome{}, outcomes[0].Grants
	for _, o := range outcomes {
		total = outcome{total.Grants + o.Grants, total.Attempts + o.Attempts, max(total.WorstWait, o.WorstWait)}
		fewest = min(fewest, o.Grants)
	}
	if j.Redsync { // redsync has no tracing hooks, but each attempt sends one SET
		stats, err := master.InfoMap(ctx, "commandstats").Result()
		if err != nil {
			return err
		}
		// The entry is missing if SET was never called.
		fmt.Sscanf(stats["Commandstats"]["cmdstat_set"], "calls=%d", &total.Attempts)
	}
	s.grantsPerSecond = append(s.grantsPerSecond, float64(total.Grants)/c.Interval.Seconds())
	s.attemptsPerGrant = append(s.attemptsPerGrant, float64(total.Attempts)/float64(total.Grants))
	s.worstWaitMS = append(s.worstWaitMS, milliseconds(total.WorstWait))
	s.fewestGrants = append(s.fewestGrants, float64(fewest))
	return nil
}
