//go:build unix

package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/internal/testing/tier"
	"github.com/quorumlock/quorumlock/redlock"
)

// A cache is a single master that has evicted keys, and is still nearly full.
type cache struct {
	*cluster
	pages int
}

func startCache(t *testing.T) *cache {
	c := &cache{cluster: startServers(t, 1)}
	c.do("CONFIG SET maxmemory-policy volatile-lru")
	c.do("CONFIG SET maxmemory 40mb")
	c.evict()
	c.do("CONFIG SET maxmemory 42mb") // room for the connections, so that it evicts no more
	return c
}

// evict stores pages until the master has evicted one more key.
func (c *cache) evict() {
	client := c.masters[0].Client()
	count := func() int {
		n, err := strconv.Atoi(client.InfoMap(bounded(c.t), "stats").Item("Stats", "evicted_keys"))
		require.NoError(c.t, err)
		return n
	}
	for before := count(); count() == before; c.pages++ {
		masterstest.Do(c.t, client, "SET", fmt.Sprint("page:", c.pages), strings.Repeat("x", 100_000), "EX", 3600)
	}
}

func TestRunAddsTheWatchOfACacheToItsWait(t *testing.T) {
	t.Parallel()
	for _, wait := range []string{"--wait=0", "--wait=2s"} {
		t.Run(wait, func(t *testing.T) {
			t.Parallel()
			c := startCache(t)
			log := filepath.Join(t.TempDir(), "log")
			var machines []*process
			for range 4 {
				machines = append(machines, c.startHeld("--skip-if-held", wait, "sh", "-c", `echo ran >>"$0"`, log))
			}

			for _, p := range machines {
				p.wait().assertSilentExit(t, 0)
			}
			assertFile(t, log, "ran\n")
		})
	}
}

// On a cache that is completely full, the run's own connections and scripts cause evictions.
func TestRunWaitsSilentlyForACacheThatEvictsOnlyAsTheRunStarts(t *testing.T) {
	t.Parallel()
	c := startCache(t)
	r, printed := dailyRunner(t, "k", "--masters", c.masters[0].Addr())
	r.wait = waitLimit(r.ttl / 2)
	opts, err := r.options()
	require.NoError(t, err)
	clients, err := r.masters.dial()
	require.NoError(t, err)
	defer clients.close()
	locks, err := r.masters.newClient(clients, opts...)
	require.NoError(t, err)
	defer locks.Close()
	require.NoError(t, r.start(bounded(t), locks))
	c.evict()
	c.do("CONFIG SET maxmemory 44mb")

	l, err := r.acquire(locks, nil)

	require.NoError(t, err)
	giveBack(l)
	assert.Empty(t, printed.String())
}

func TestRunExplainsAnEndlessWaitForACacheThatKeepsEvicting(t *testing.T) {
	t.Parallel()
	c := startCache(t)
	p := startRedlockWith(t, mergeOutput, c.env(), "run", "--key=k", shortTTL, "--wait=forever", "true")

	for ctx := bounded(t); len(p.lines) == 0; {
		require.NoError(t, ctx.Err())
		c.evict()
		time.Sleep(100 * time.Millisecond)
	}

	p.skipTo("evicted keys, so")
}

func TestRunFailsOnACacheThatEvictsDuringTheWatch(t *testing.T) {
	t.Parallel()
	c := startCache(t)
	p := c.startHeld("--skip-if-held", "true")
	require.Eventually(t, func() bool { return c.masters[0].Client().Exists(bounded(t), "{k}:fence").Val() == 1 },
		time.Minute, 10*time.Millisecond, "the first attempt")

	c.evict()

	p.wait().assertExit(t, exitNoQuorum, "evicted keys, so", "--rejoin-delay 0", "only with a guard")
}

func TestLeadExplainsTheWatchOfACacheAndThenLeads(t *testing.T) {
	t.Parallel()
	c := startCache(t)

	p := startRedlock(t, c.env(), "lead", "--key=k", "echo", "leading")

	p.requireLine("leading")
	p.wait().assertExit(t, 0, "watching", "--rejoin-delay 0")
}

func TestNestedRunWaitsOnlyForTheWatchOfACache(t *testing.T) {
	t.Parallel()
	nested := func(t *testing.T, flag string) result {
		run := []string{"run", "--key=k", "--wait=forever", flag}
		args := slices.Concat(run, []string{"--rejoin-delay=0", testBinary(t)}, run)
		c := startCache(t)
		return startRedlock(t, c.env(), append(args, "--masters", c.masters[0].Addr(), "true")...).wait()
	}
	for _, flag := range []string{"--slots=2", "--shared"} {
		t.Run(flag, func(t *testing.T) {
			t.Parallel()
			nested(t, flag).assertSilentExit(t, 0)
		})
	}
	t.Run("no free slot", func(t *testing.T) {
		t.Parallel()
		nested(t, "--slots=1").assertExit(t, exitNotGranted, "would wait for itself")
	})
}

func TestRunWaitsAfterACrashUntilTheEarlierJobHasBeenEnded(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"run --wait=0", "lead"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			c := startVolatile(t, 1)
			first := startRedlock(t, c.env(), "run", "--key=k", shortTTL, "--rejoin-delay=0", "sh", "-c", "echo $$; exec sleep 1000")
			pid, started := first.nextLine()
			require.True(t, started, "the first job has started")
			c.killMaster(0)
			require.NoError(t, c.masters[0].Restart(bounded(t)))

			args := append(strings.Fields(command), "--key=k", shortTTL, "sh", "-c", `! kill -0 "$0" 2>/dev/null`, pid)
			got := startRedlock(t, c.env(), args...).wait()

			got.assertExit(t, 0, "waiting for "+c.masters[0].Addr()+": started recently without an append-only file", "--rejoin-delay 0")
			assert.Equal(t, 1, strings.Count(got.stderr, "\n"), "lines in %q", got.stderr)
			first.wait().assertExit(t, exitLockLost)
		})
	}
}

func TestRunStartsAtOnceOnNewServersWithAnAppendOnlyFile(t *testing.T) {
	t.Parallel()
	c := startServers(t, 3)
	for _, m := range c.masters {
		masterstest.RestartInEmptyFolder(t, m)
	}

	execute(c.env(), "run", "--key=k", longTTL, "--wait=0", "true").assertSilentExit(t, 0)
}

// Three machines run the guide's line every minute, in virtual time, and their only master restarts empty.
func TestCronLineRunsOnceInEachMinuteAfterARestart(t *testing.T) {
	const s = time.Second
	for _, offsets := range [][]time.Duration{{0, 0, 0}, {0, 2 * s, 10 * s}} {
		for _, job := range tier.Sample(3, []time.Duration{10 * s, 5 * s, 0}) {
			for _, restart := range []time.Duration{-32 * s, -30 * s, -25 * s, -15 * s, -3 * s, -s, 0, 7 * s, 13 * s} {
				t.Run(fmt.Sprintf("starts at %v, job of %v, restart at %v", offsets, job, restart), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						assert.Equal(t, []int32{1, 1, 1}, runsPerMinute(t, job, restart, offsets))
					})
				})
			}
		}
	}
}

// runsPerMinute returns how many machines run a job of the given length in each of three minutes. The master
// is down until restart, and the machines start at their offsets. Both are relative to the first minute.
func runsPerMinute(t *testing.T, job, restart time.Duration, offsets []time.Duration) []int32 {
	time.Sleep(30 * 365 * 24 * time.Hour) // as in newFleet
	network := simredis.NewNetwork(1)
	defer network.Close()
	server := network.NewServer()
	server.SetAppendOnly(false)
	time.AfterFunc(time.Minute+restart, server.Stop())

	runs := make([]atomic.Int32, 3)
	runLine := func(minute int) {
		r, _ := dailyRunner(t, "k")
		r.ttl, r.minHold, r.wait, r.skipIfHeld = 30*time.Second, 30*time.Second, cronLine.wait, true
		opts, err := r.options()
		assert.NoError(t, err)
		master := redis.NewClient(server.NewLink(time.Millisecond).Options())
		defer master.Close()
		locks, err := redlock.New([]redis.UniversalClient{master}, append(opts, redlock.WithClock(clock.Runtime()))...)
		assert.NoError(t, err)
		defer locks.Close()

		l, err := r.acquire(locks, nil)
		if err != nil {
			assert.ErrorIs(t, err, redlock.ErrHeld)
			return
		}
		granted := r.clock.Now()
		runs[minute].Add(1)
		time.Sleep(job)
		r.settleHold(locks, l, granted, false)
		finishes(locks, l)
	}
	var machines sync.WaitGroup
	for minute := range runs {
		for _, offset := range offsets {
			machines.Go(func() {
				time.Sleep(time.Duration(minute+1)*time.Minute + offset)
				runLine(minute)
			})
		}
	}
	machines.Wait()
	return []int32{runs[0].Load(), runs[1].Load(), runs[2].Load()}
}
