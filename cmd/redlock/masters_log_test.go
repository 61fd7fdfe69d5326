//go:build unix

package main

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// The library logs to the process's standard error, so these tests start redlock as a process.

// cron emails whatever a job prints.
func TestRunAndLeadPrintNothingAboutACache(t *testing.T) {
	t.Parallel()
	c := startServers(t, 3)
	c.do("CONFIG SET maxmemory-policy volatile-lru")

	for _, subcommand := range []string{"run", "lead"} {
		startRedlock(t, c.env(), subcommand, "--key=k", longTTL, "true").wait().assertSilentExit(t, 0)
	}
}

// The masters are caches, one is a replica, and the lock has a holder that uses only the first master.
func TestSubcommandsDoNotPrintTheLibrarysLog(t *testing.T) {
	t.Parallel()
	c := startServers(t, 5)
	startRedlock(t, envWith(c.urls()[0]), "run", "--key=k", longTTL, testBinary(t), politeJob).requireLine("started")
	c.do("CONFIG SET maxmemory-policy volatile-lru")
	c.onMaster(4).do("REPLICAOF 127.0.0.1 0")
	commands := [][]string{
		{"run", "--key=k", "--wait=0", "true"},
		{"status", "k"},
		{"list"},
		{"bench", "--count=1", "--clients=1", longTTL},
		{"doctor", "--key=k"},
		{"revoke", "k", "--all", "--wait=0"},
	}

	for _, args := range commands {
		got := startRedlock(t, c.env(), args...).wait()

		assert.NotEqual(t, exitUsage, got.status, "%v", got)
		assert.NotRegexp(t, "(WARN|ERROR) redlock:", got.stderr, "%v", got)
	}
}
