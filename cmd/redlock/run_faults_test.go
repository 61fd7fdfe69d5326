//go:build unix

package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

const asReader, asWriter = "--shared", "--shared=false"

func TestRunRespectsItsSlotsUnderFaults(t *testing.T) { runCrowd(t, 7, 3, "--slots=3") }

func TestRunKeepsWritersAloneUnderFaults(t *testing.T) {
	runCrowd(t, 7, 1, asReader, asReader, asWriter)
}

// runHolder locks the file of its slot, so that the kernel notices a second holder. It appends its token, and ends with its input.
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

// A crowd is a number of processes that want one lock.
type crowd struct {
	ctx    context.Context // ends after the last process, or if the test fails
	env    []string
	dir    string        // has a file for each slot
	queued chan struct{} // closed when all processes wait

	mu           sync.Mutex
	inside, most int
}

// runCrowd starts n processes, which use the flags in turn. It kills two in seven, and stops two of five masters at a time.
func runCrowd(t *testing.T, n, slots int, flags ...string) {
	c := startMasters(t, 5)
	ctx, cancel := context.WithCancel(bounded(t))
	all := &crowd{ctx: ctx, env: c.env(), dir: t.TempDir(), queued: make(chan struct{})}
	var blockers []*redlock.Lock
	for slot := range slots {
		must(t, os.WriteFile(filepath.Join(all.dir, strconv.Itoa(slot)), nil, 0o600))
		blockers = append(blockers, c.acquire("k", redlock.WithSlots(slots)))
	}
	var processes sync.WaitGroup
	defer processes.Wait()
	defer cancel()
	fates := map[fate]int{}
	for i := range n {
		f := cmp.Or(map[int]fate{1: killedWaiter, 3: killedHolder}[i%7], finished)
		fates[f]++
		processes.Go(func() { t.Run(strconv.Itoa(i), func(t *testing.T) { all.run(t, flags[i%len(flags)], f) }) })
	}
	eventually(t, "all processes wait", func() bool {
		must(t, clock.System().Sleep(ctx, 100*time.Millisecond))
		return c.status("k").Waiters >= n
	})
	close(all.queued)
	began := time.Now()
	for _, l := range blockers {
		must(t, l.Release(bounded(t)))
	}
	go func() { processes.Wait(); cancel() }()
	stops := c.pausePairs(ctx)
	for slot := range slots {
		assertTokenOrder(t, filepath.Join(all.dir, strconv.Itoa(slot)))
	}
	t.Logf("%v in %v; at most %d at once; %d stops of two masters",
		fates, time.Since(began).Round(time.Millisecond), all.most, stops)
}

// run starts a process, and gives it its fate.
func (all *crowd) run(t *testing.T, flag string, f fate) {
	ttl := "--ttl=30s"
	if f != finished {
		ttl = "--ttl=4s" // the others wait for its end
	}
	var input io.WriteCloser
	p := startRedlockWith(t, func(cmd *exec.Cmd) {
		var err error
		input, err = cmd.StdinPipe()
		must(t, err)
	}, slices.Clip(all.env), "run", "--key=k", ttl, "--wait=5m", flag, testBinary(t), "child:holder", all.dir, flag)
	select {
	case <-all.queued:
	case <-all.ctx.Done():
		return
	}
	if f != killedWaiter {
		if line, ok := p.nextLine(); ok && line != "started" {
			t.Error(line)
		} else if ok {
			all.count(1)
			time.Sleep(200 * time.Millisecond) // the work
			all.count(-1)
		}
	}
	if f != finished {
		p.cmd.Process.Kill()
		p.wait()
		return
	}
	input.Close()
	p.wait().assertExit(t, 0)
}

func (all *crowd) count(entered int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.inside += entered
	all.most = max(all.most, all.inside)
}

// pausePairs stops one pair of masters after the other, until ctx ends.
func (c *cluster) pausePairs(ctx context.Context) (stops int) {
	for ; ctx.Err() == nil; stops++ {
		pair := c.masters[stops%(len(c.masters)-1):][:2]
		for _, m := range pair {
			_, err := m.Pause(bounded(c.t))
			must(c.t, err)
		}
		clock.System().Sleep(ctx, 700*time.Millisecond)
		for _, m := range pair {
			must(c.t, m.Resume(bounded(c.t)))
		}
		clock.System().Sleep(ctx, 300*time.Millisecond)
	}
	return stops
}

// assertTokenOrder reads the file of a slot. Tokens must not fall, and only readers may have the same one.
func assertTokenOrder(t *testing.T, path string) {
	data, err := os.ReadFile(path)
	must(t, err)
	var last, token redlock.Token
	var lastFlag, flag string
	for line := range strings.Lines(string(data)) {
		_, err := fmt.Sscan(line, &token, &flag)
		must(t, err)
		if token < last || token == last && (flag != asReader || lastFlag != asReader) {
			t.Errorf("token %d (%s) after %d (%s)", token, flag, last, lastFlag)
		}
		last, lastFlag = token, flag
	}
}
