//go:build unix

package main

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

func TestBenchDeletesItsKeys(t *testing.T) {
	c := startMasters(t, 3)
	c.do("SET other data")
	before := c.keys()
	execute(c.env(), "bench", "--clients", "3", "--count", "20", "--duration", "1m", longTTL).
		assertExit(t, 0, "a lock for each client (3 clients): 20 pairs", "one lock for all (3 clients): 20 pairs", "p99", "acquire", "release")
	eventually(t, "bench has deleted its keys", func() bool { return strings.Join(c.keys(), " ") == strings.Join(before, " ") })
	execute(c.env(), "bench", "--clients", "2", "--duration", "1s", longTTL).assertExit(t, 0, "pairs in")
	execute(envWith(append(c.urls(""), c.urls("")[0])...), "bench").assertExit(t, exitUnfit, "is the same server as")
	c.kill(0, 1)
	execute(c.env(), "bench").assertExit(t, exitNoQuorum, "1 of 3 masters are usable, but a lock needs 2")
}

func TestBenchExitsWith70IfItLosesLocks(t *testing.T) {
	c := startMasters(t, 1)
	defer func() { leaseOptions = withLongTimeout }()
	for every, want := range map[int]string{2: "2 failed", 1: "4 failed"} {
		grants := 0
		lose := redlock.WithTrace(&redlock.Trace{Granted: func(name string, _ redlock.Token, _ time.Duration) {
			if grants++; grants%every == 0 {
				c.masters[0].Client().Del(bounded(t), name)
			}
		}})
		leaseOptions = func(ttl time.Duration) []redlock.Option { return append(withLongTimeout(ttl), lose) }
		execute(c.env(), "bench", "--clients=1", "--count=4", "--duration=1m", longTTL).assertExit(t, exitInternal, want)
	}
}

func TestBenchExitsWith69IfTheMastersFailAfterItsCheck(t *testing.T) {
	c := startMasters(t, 1)
	defer func() { leaseOptions = withLongTimeout }()
	kill := sync.OnceFunc(func() { c.masters[0].Kill(bounded(t)) })
	fail := redlock.WithTrace(&redlock.Trace{Granted: func(string, redlock.Token, time.Duration) { kill() }})
	leaseOptions = func(ttl time.Duration) []redlock.Option {
		return append(withLongTimeout(ttl), fail, redlock.WithMaxWait(0))
	}
	execute(c.env(), "bench", "--clients=1", "--count=1", "--duration=1m", longTTL).assertExit(t, exitNoQuorum, "0 pairs")
}
