//go:build full

package gocronlock_test

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// ticks is how many ticks TestFullLockerStartsOneJobPerTick counts. For a long run:
//
//	go test -tags long,full -run PerTick -ticks 300
var ticks = flag.Int("ticks", 10, "how many ticks to count")

// Three schedulers have clocks that are up to 200 ms apart. Some die in the middle of a job, and masters restart
// one at a time.
func TestFullLockerStartsOneJobPerTick(t *testing.T) {
	all := masterstest.Take(t, masterstest.ProcessOrEmbedded(t), 5, masters.AOFAlways)
	ctx, cancel := context.WithCancel(testenv.Bounded(t))
	starts := make(chan start)
	var running sync.WaitGroup
	for _, offset := range []time.Duration{-100 * time.Millisecond, 0, 100 * time.Millisecond} {
		s := scheduler{offset: offset, starts: starts, urls: masterstest.URLs(all, "")}
		running.Go(func() { assert.NoError(t, s.keepRunning(ctx)) })
	}
	running.Go(func() { restartMasters(ctx, t, all) })

	// Count the jobs of each tick, and kill the scheduler that runs every third one.
	jobsByTick, killed := map[int]int{}, 0
	job := <-starts
	firstTick := job.tick + 1 // the schedulers may have started during this job's tick
	for ; job.tick < firstTick+*ticks; job = <-starts {
		jobsByTick[job.tick]++
		if job.tick%3 == 0 {
			time.AfterFunc(work/3, job.kill) // in the middle of the job
			killed++
		}
	}

	cancel()
	go func() {
		running.Wait()
		close(starts)
	}()
	for range starts {
		// Drain the channel, so that the schedulers can stop.
	}

	for i := range *ticks {
		assert.Equal(t, 1, jobsByTick[firstTick+i], "jobs in tick %d of %d", i+1, *ticks)
	}
	t.Logf("%d ticks, %d schedulers killed in the middle of a job", *ticks, killed)
}

// restartMasters kills one master after the other, and restarts it with its data.
func restartMasters(ctx context.Context, t *testing.T, all []*masters.Master) {
	for i := 0; ctx.Err() == nil; i++ {
		m := all[i%len(all)]
		if !assert.NoError(t, m.Kill(context.Background())) {
			return
		}
		time.Sleep(tick / 3)
		if !assert.NoError(t, m.Restart(context.Background())) {
			return
		}
		time.Sleep(tick / 3)
	}
}

// scheduler is a process that runs schedule.
type scheduler struct {
	offset time.Duration
	starts chan<- start
	urls   []string
}

// start is the start of a job.
type start struct {
	tick int
	kill func() // kills the scheduler
}

// keepRunning restarts the process whenever it exits, until ctx is done.
func (s scheduler) keepRunning(ctx context.Context) error {
	for ctx.Err() == nil {
		if err := s.run(ctx); err != nil {
			return err
		}
	}
	return nil
}

// run runs the process until it exits.
func (s scheduler) run(ctx context.Context) error {
	ctx, kill := context.WithCancel(ctx)
	defer kill()

	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), mastersVar+"="+strings.Join(s.urls, ","), offsetVar+"="+s.offset.String())
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	p, err := child.Start(cmd)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { p.Kill(context.Background()) })
	defer stop()

	for lines := bufio.NewScanner(out); lines.Scan(); {
		n, err := strconv.Atoi(lines.Text())
		if err != nil {
			return err
		}
		s.starts <- start{tick: n, kill: kill}
	}
	<-p.Done()
	return nil
}

const (
	// These variables make this test binary a scheduler.
	mastersVar = "GOCRONLOCK_MASTERS"
	offsetVar  = "GOCRONLOCK_CLOCK_OFFSET"
)

func init() {
	if urls := os.Getenv(mastersVar); urls != "" {
		fmt.Fprintln(os.Stderr, schedule(strings.Split(urls, ",")))
		os.Exit(1)
	}
}

// schedule runs a job every second on a skewed clock. It prints the tick of each job.
func schedule(urls []string) error {
	offset, err := time.ParseDuration(os.Getenv(offsetVar))
	if err != nil {
		return err
	}
	skewed := clock.NewSkewed(clock.System())
	skewed.Step(offset)
	locks, err := redlock.Connect(context.Background(), urls, redlock.WithClock(skewed))
	if err != nil {
		return err
	}

	if _, err := startScheduler(locks, offset, func(tick int) { fmt.Println(tick) }); err != nil {
		return err
	}
	select {}
}
