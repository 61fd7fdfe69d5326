package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"
)

// CompareProcesses lets each number of processes compete for one lock, and prints Markdown tables. The command must call Work with the
// addresses that are appended to it.
func CompareProcesses(ctx context.Context, s Settings, sizes []int, command []string, out io.Writer) (err error) {
	if s.Rounds < 1 || s.Interval <= 0 || len(sizes) == 0 || slices.Min(sizes) < 1 {
		return errors.New("--rounds, --interval and --processes must be positive")
	}
	c := contest{Settings: s, out: out}
	if c.fleet, err = startFleet(ctx, 5); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	var all team
	defer all.close()
	for range slices.Max(sizes) + 1 { // one more holds the lock while the others wait
		if err := all.add(ctx, slices.Concat(command, c.addrs())); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "\nOne lock, many processes: quorumlock / redsync. Medians of %d rounds of %v.\n", s.Rounds, s.Interval)
	c.header("processes, hold", "grants/s", "requests per grant", "worst wait ms", "in fair shares", "fewest grants", "most grants", "masters CPU µs")
	for _, n := range sizes {
		for _, hold := range []time.Duration{time.Millisecond, 20 * time.Millisecond} {
			if err := c.row(fmt.Sprint(n, ", ", hold), s.Rounds, []int{0, 2, 0, 1, 0, 0, 0}, func(j job) ([]float64, error) {
				j.Hold = hold
				return c.contend(ctx, all[:n], j)
			}); err != nil {
				return err
			}
		}
	}
	c.header("processes", "% of races with exactly one winner", "requests/s per waiter")
	for _, n := range sizes {
		if err := c.row(fmt.Sprint(n), 1, []int{0, 2}, func(j job) ([]float64, error) {
			won, raceErr := c.race(all[:n], j)
			cost, err := c.wait(ctx, all[n:n+1], all[:n], j)
			return []float64{won, cost}, errors.Join(raceErr, err)
		}); err != nil {
			return err
		}
	}
	return nil
}

type contest struct {
	Settings
	*fleet
	out io.Writer
}

func (c contest) header(columns ...string) {
	fmt.Fprintf(c.out, "\n| %s |\n|%s\n", strings.Join(columns, " | "), strings.Repeat(" --- |", len(columns)))
}

// row measures the libraries in turn, each time with a new lock, and prints the medians.
func (c contest) row(line string, rounds int, decimals []int, measure func(job) ([]float64, error)) error {
	columns := make([][2][]float64, len(decimals))
	for turn := range 2 * rounds {
		library := turn % 2
		values, err := measure(job{Lock: rand.Text(), Redsync: library == 1})
		if err != nil {
			return err
		}
		for i, v := range values {
			columns[i][library] = append(columns[i][library], v)
		}
	}
	for i, column := range columns {
		line += fmt.Sprintf(" | %.*f / %.*f", decimals[i], median(column[0]), decimals[i], median(column[1]))
	}
	_, err := fmt.Fprintf(c.out, "| %s |\n", line)
	return err
}

func (c contest) contend(ctx context.Context, t team, j job) ([]float64, error) {
	cpuBefore, before, beforeErr := c.usage(ctx, j)
	outcomes, err := t.run(j, c.Interval)
	cpuAfter, after, afterErr := c.usage(ctx, j)
	grants, fewest, most, worst := 0.0, math.Inf(1), 0.0, 0.0
	for _, o := range outcomes {
		n := float64(o.Grants)
		grants, fewest, most, worst = grants+n, min(fewest, n), max(most, n), max(worst, o.WorstWait.Seconds())
	}
	rate := grants / c.Interval.Seconds()
	return []float64{rate, (after - before) / grants, 1000 * worst, worst * rate / float64(len(t)), fewest, most,
		microseconds(cpuAfter-cpuBefore) / grants}, errors.Join(beforeErr, err, afterErr)
}

// race returns the percentage of the races for a free lock that have exactly one winner.
func (c contest) race(t team, j job) (percent float64, err error) {
	races := 20 * c.Rounds
	for range races {
		j.Lock, j.Once = rand.Text(), true
		outcomes, err := t.run(j, ttl)
		if err != nil {
			return 0, err
		}
		if len(slices.DeleteFunc(outcomes, func(o outcome) bool { return o.Grants == 0 })) == 1 {
			percent += 100 / float64(races)
		}
	}
	return percent, nil
}

// wait returns the requests per second and waiter while the lock is held. It leaves out the waiters' arrival and departure.
func (c contest) wait(ctx context.Context, holder, t team, j job) (float64, error) {
	if _, err := holder.run(job{Lock: j.Lock, Redsync: j.Redsync, Once: true}, ttl); err != nil {
		return 0, err
	}
	window := min(2*c.Interval, 4*time.Second) // one period of a quiet waiter
	done := make(chan error)
	go func() {
		_, err := t.run(j, window*3/2)
		done <- err
	}()
	time.Sleep(window / 4)
	_, before, beforeErr := c.usage(ctx, j)
	time.Sleep(window)
	_, after, afterErr := c.usage(ctx, j)
	return (after - before) / window.Seconds() / float64(len(t)), errors.Join(beforeErr, afterErr, <-done)
}

// usage returns the CPU time of all masters, and the requests to the first master.
func (c contest) usage(ctx context.Context, j job) (cpu time.Duration, requests float64, err error) {
	stats, err := c.masters[0].Client().InfoMap(ctx, "commandstats").Result()
	commands := []string{"eval", "evalsha"}
	if j.Redsync { // INFO also counts the commands inside scripts, and quorumlock calls SET only there
		commands = append(commands, "set")
	}
	for _, command := range commands {
		var calls int // an unused command has no line
		fmt.Sscanf(stats["Commandstats"]["cmdstat_"+command], "calls=%d", &calls)
		requests += float64(calls)
	}
	cpu, cpuErr := c.cpuTime(ctx)
	return cpu, requests, errors.Join(err, cpuErr)
}
