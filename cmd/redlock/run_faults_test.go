//go:build unix

package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// In these tests, real processes compete for one lock while some of them are killed and masters are paused. Two
// checks find a violation: a job fails if it overlaps with a conflicting one (runHolder), and the tokens that the
// jobs record must be in order (assertTokenOrder). Seven processes are one full cycle of fateOf.

// These flags make a process a reader or a writer.
const asReader, asWriter = "--shared", "--shared=false"

func TestRunRespectsItsSlotsUnderFaults(t *testing.T) {
	runContention(t, contentionConfig{processes: 7, slots: 3, flags: []string{"--slots=3"}})
}

func TestRunKeepsWritersAloneUnderFaults(t *testing.T) {
	twoReadersPerWriter := []string{asReader, asReader, asWriter}
	runContention(t, contentionConfig{processes: 7, slots: 1, flags: twoReadersPerWriter})
}

// runHolder is the job of each process. It locks its slot's file with flock, so that the kernel detects a second
// holder. It appends its token to that file, and exits when its input is closed.
func runHolder(dir, flag string) {
	how := syscall.LOCK_EX
	if flag == asReader {
		how = syscall.LOCK_SH
	}
	file, err := os.OpenFile(filepath.Join(dir, os.Getenv(slotVar)), os.O_RDWR|os.O_APPEND, 0)
	if err := cmp.Or(err, syscall.Flock(int(file.Fd()), how|syscall.LOCK_NB)); err != nil {
		fmt.Println("one holder too many:", err)
		os.Exit(1)
	}

	fmt.Fprintln(file, os.Getenv(tokenVar), flag)
	fmt.Println("started")
	io.Copy(io.Discard, os.Stdin)
	file.Close()
	os.Exit(0)
}

// A fate is what the test does to a process.
type fate string

const (
	finished     fate = "finished"
	killedHolder fate = "killed holders"
	killedWaiter fate = "killed waiters"
)

// fateOf returns the fate of process i. Of every seven, one is killed as a waiter, and one as a holder.
func fateOf(i int) fate {
	switch i % 7 {
	case 1:
		return killedWaiter
	case 3:
		return killedHolder
	default:
		return finished
	}
}

// A contentionConfig describes the processes that runContention starts.
type contentionConfig struct {
	processes, slots int
	flags            []string // assigned to the processes in turn
}

// A contention is the state shared by the processes that compete for one lock.
type contention struct {
	ctx    context.Context // canceled when the last process exits, or if the test fails
	env    []string
	dir    string        // has a file for each slot
	queued chan struct{} // closed when all processes wait

	mu                  sync.Mutex
	running, maxRunning int // the current and the largest number of running jobs, only for the log
}

// runContention lets processes compete for a lock while it kills some of them, and pauses two of five masters at a
// time. It checks that no slot has conflicting holders, and that each slot's tokens are in order.
func runContention(t *testing.T, config contentionConfig) {
	c := startMasters(t, 5)
	ctx, cancel := context.WithCancel(bounded(t))
	group := &contention{ctx: ctx, env: c.env(), dir: t.TempDir(), queued: make(chan struct{})}

	// The test holds every slot until all processes are waiting.
	var blockers []*redlock.Lock
	for slot := range config.slots {
		require.NoError(t, os.WriteFile(filepath.Join(group.dir, strconv.Itoa(slot)), nil, 0o600))
		blockers = append(blockers, c.acquire("k", redlock.WithSlots(config.slots)))
	}

	// Each process is driven by its own concurrent subtest.
	var processes sync.WaitGroup
	defer processes.Wait()
	defer cancel()
	fates := map[fate]int{}
	for i := range config.processes {
		f := fateOf(i)
		flag := config.flags[i%len(config.flags)]
		fates[f]++
		processes.Go(func() {
			t.Run(strconv.Itoa(i), func(t *testing.T) { group.run(t, flag, f) })
		})
	}

	eventually(t, "all processes wait", func() bool {
		require.NoError(t, clock.System().Sleep(ctx, 100*time.Millisecond)) // poll slowly
		return c.status("k").Waiters >= config.processes
	})

	// Let them compete, and pause masters until the last process has exited.
	close(group.queued)
	began := time.Now()
	for _, l := range blockers {
		require.NoError(t, l.Release(bounded(t)))
	}
	go func() {
		processes.Wait()
		cancel()
	}()
	pauses := c.pausePairs(ctx)

	for slot := range config.slots {
		assertTokenOrder(t, filepath.Join(group.dir, strconv.Itoa(slot)))
	}

	t.Logf("%v in %v; at most %d at once; %d pauses of two masters",
		fates, time.Since(began).Round(time.Millisecond), group.maxRunning, pauses)
}

// run starts a process, and then kills it or lets it finish, according to f.
func (group *contention) run(t *testing.T, flag string, f fate) {
	ttl := "--ttl=25s" // keeps the usual master timeout, which each pause must exceed
	if f != finished {
		ttl = "--ttl=4s" // the others wait for this lease to expire
	}

	p, input := startRedlockWithInputPipe(t, slices.Clip(group.env),
		"run", "--key=k", ttl, "--wait=5m", flag, testBinary(t), holderJob, group.dir, flag)
	select {
	case <-group.queued:
	case <-group.ctx.Done():
		return
	}

	// Wait for the job to start. If it overlaps with a conflicting job, it prints an error instead of "started".
	if f != killedWaiter {
		if line, ok := p.nextLine(); ok {
			assert.Equal(t, "started", line)
			group.addRunning(1)
			time.Sleep(200 * time.Millisecond) // the work
			group.addRunning(-1)
		}
	}

	if f != finished {
		p.cmd.Process.Kill()
		p.wait()
		return
	}
	input.Close() // lets the job exit
	p.wait().assertExit(t, 0)
}

// addRunning adds delta to the number of running jobs.
func (group *contention) addRunning(delta int) {
	group.mu.Lock()
	defer group.mu.Unlock()
	group.running += delta
	group.maxRunning = max(group.maxRunning, group.running)
}

// pausePairs pauses one pair of masters after another until ctx is done, and returns the number of pauses.
func (c *cluster) pausePairs(ctx context.Context) (pauses int) {
	const pauseTime, recoveryTime = 700 * time.Millisecond, 300 * time.Millisecond
	for ; ctx.Err() == nil; pauses++ {
		first := pauses % (len(c.masters) - 1)
		pair := c.masters[first : first+2]
		for _, m := range pair {
			_, err := m.Pause(bounded(c.t))
			require.NoError(c.t, err)
		}
		clock.System().Sleep(ctx, pauseTime)
		for _, m := range pair {
			require.NoError(c.t, m.Resume(bounded(c.t)))
		}
		clock.System().Sleep(ctx, recoveryTime)
	}
	return pauses
}

// assertTokenOrder reads a slot's file. Tokens must never decrease, and only readers may share one.
func assertTokenOrder(t *testing.T, path string) {
	t.Helper()
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	var last, token redlock.Token
	var lastFlag, flag string
	for line := range strings.Lines(string(data)) {
		_, err := fmt.Sscan(line, &token, &flag)
		require.NoError(t, err)

		if flag == asReader && lastFlag == asReader {
			assert.GreaterOrEqual(t, token, last, "grants:\n%s", data)
		} else {
			assert.Greater(t, token, last, "grants:\n%s", data)
		}
		last, lastFlag = token, flag
	}
}
