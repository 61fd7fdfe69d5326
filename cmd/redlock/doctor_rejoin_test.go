//go:build unix

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/redlock"
)

// fillCache turns each server into a cache, and writes to it until it is full and has evicted keys.
func fillCache(t *testing.T, servers ...*masters.Master) {
	t.Helper()
	sendTo(t, "CONFIG SET maxmemory-policy allkeys-lru", servers...)
	sendTo(t, "CONFIG SET maxmemory 8mb", servers...)
	const fill = `for i = 1, 9000 do redis.call('SET', 'page:' .. i, string.rep('x', 1000)) end`
	for _, server := range servers {
		masterstest.Do(t, server.Client(), "EVAL", fill+" return 1", 0)
		eventually(t, "the cache has evicted keys", func() bool {
			return !strings.Contains(server.Client().Info(bounded(t), "stats").Val(), "evicted_keys:0")
		})
	}
}

func startVolatile(t *testing.T, n int) *cluster {
	t.Helper()
	return &cluster{t: t, masters: masterstest.Take(t, masters.Process, n, masters.NoPersistence)}
}

func TestDoctorAcceptsNewServersAtOnce(t *testing.T) {
	execute(startServers(t, 3).env(), "doctor", "--ttl=24h").assertExit(t, exitHealthy, summaryFine)
	execute(startVolatile(t, 3).env(), "doctor", "--ttl=24h").
		assertExit(t, exitWarning, "locks can be acquired, but there")
}

func TestDoctorShowsCachesWithoutAVote(t *testing.T) {
	t.Parallel()
	c := startVolatile(t, 3)
	const evicted = "it has evicted keys before"

	fillCache(t, c.masters[0])
	execute(c.env(), "doctor").assertExit(t, exitWarning, "1 of 3 masters is unavailable", evicted)

	fillCache(t, c.masters[1])
	// The watch has already begun when doctor prints the time left, so only its hours are certain.
	execute(c.env(), "doctor", "--ttl=90m").assertExit(t, exitCritical, "is nearly full", "can vote in 1h",
		"other servers", "--rejoin-delay 0", "only with a guard", "no locks for as long as it keeps evicting")
	r := decodeJSON[report](t, execute(c.env(), "doctor", "--json"))
	assert.Equal(t, "no quorum", r.Verdict)
	assert.Contains(t, findingCodes(r.Masters[1].Findings), redlock.FindingRejoining)
	assert.NotContains(t, findingCodes(r.Masters[2].Findings), redlock.FindingRejoining)

	execute(c.env(), "doctor", "--rejoin-delay=0").assertExit(t, exitWarning, evicted, "other clients can then acquire")
	execute(c.env(), "bench", "--rejoin-delay=0", "--clients=1", "--count=1").assertExit(t, 0)

	// The move to other servers is the remedy, so the caches must not be an obstacle to it.
	execute(c.env(), "doctor", "--to", withLongDial(strings.Join(startServers(t, 3).urls(), ","))).
		assertExit(t, exitWarning, "the change can begin", "may have lost locks")

	// A cache with free memory votes.
	c.do("FLUSHALL")
	got := execute(c.env(), "doctor")
	got.assertExit(t, exitWarning, evicted, "locking will stop")
	assert.NotContains(t, got.stdout, "unavailable")
	assert.NotContains(t, execute(c.env(), "doctor", "--rejoin-delay=0").stdout, "locking will stop")
}

func TestDoctorShowsARestartedMasterWithoutAVote(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first := envWith("redis://" + startConfigured(t, "dir "+dir+"\nsave 1 1"))
	execute(first, "run", "--key=k", longTTL, noDelay, "true").assertExit(t, 0)
	eventually(t, "the server has written a snapshot", func() bool {
		_, err := os.Stat(filepath.Join(dir, "dump.rdb"))
		return err == nil
	})
	env := envWith("redis://" + startConfigured(t, "dir "+dir+"\nsave \"\""))

	got := execute(env, "doctor", "--ttl=1h")

	got.assertExit(t, exitCritical, "restarted without an append-only file", "can vote again in",
		"set appendonly yes", "--rejoin-delay 0", "only with a guard")
	assert.NotContains(t, got.stdout, "less than the TTL")
	startRedlockWith(t, mergeOutput, env, "run", "--key=k", "--ttl=1h", "--wait=0", "true").
		skipTo("restarted without an append-only file")
	execute(env, "doctor", "--ttl=1h", "--rejoin-delay=0").assertExit(t, exitWarning, "less than the TTL")
	assert.Equal(t, 1, strings.Count(execute(env, "doctor", "--rejoin-delay=1h").stdout, "can vote again in"))
}

func TestDoctorShowsASentinelGroupWithoutAVote(t *testing.T) {
	t.Parallel()
	g := startHealthyGroup(t)
	sendTo(t, "CONFIG SET min-replicas-to-write 0", g.servers...) // the replicas can lag behind 9 MB of writes
	fillCache(t, g.Master)

	execute(envWith(g.url), "doctor").assertExit(t, exitCritical, "is nearly full", "only with a guard")
	execute(envWith(g.url), "doctor", "--rejoin-delay=0").assertExit(t, exitWarning, "it has evicted keys before")
}
