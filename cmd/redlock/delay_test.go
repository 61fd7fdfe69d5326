//go:build unix

package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/masters"
	"github.com/quorumlock/quorumlock/internal/masters/masterstest"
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
		err := client.Set(bounded(c.t), fmt.Sprint("page:", c.pages), strings.Repeat("x", 100_000), time.Hour).Err()
		require.NoError(c.t, err)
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

// The snapshot is the evidence of the restart. The delay is longer than a test may take.
func TestRunAddsNothingToItsWaitAfterARestart(t *testing.T) {
	t.Parallel()
	c := &cluster{t: t, masters: masterstest.Take(t, masters.Process, 1, masters.NoPersistence)}
	c.do("SET other data")
	c.do("SAVE")
	c.killMaster(0)
	require.NoError(t, c.masters[0].Restart(bounded(t)))

	got := c.runUnlessHeld("--ttl=1h")

	got.assertExit(t, exitNoQuorum, "restarted without an append-only file", "--rejoin-delay 0")
}
