//go:build long && unix

package main

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// bench measures pairs of one acquisition and one release. Each of its phases stops after --count pairs or after
// --duration, so a test that needs an exact count passes a generous duration.

func TestBenchDeletesItsKeys(t *testing.T) {
	c := startMasters(t, 3)
	c.do("SET other data")
	before := c.keys()

	got := execute(c.env(), "bench", "--clients", "3", "--count", "20", "--duration", "1m", longTTL)

	got.assertExit(t, 0, "a lock for each client (3 clients): 20 pairs", "one lock for all (3 clients): 20 pairs",
		"p99", "acquire", "release")
	eventually(t, "bench has deleted its keys", func() bool { return slices.Equal(c.keys(), before) })
}

func TestBenchStopsAfterItsDuration(t *testing.T) {
	c := startMasters(t, 3)

	got := execute(c.env(), "bench", "--clients", "2", "--duration", "1s", longTTL)

	got.assertExit(t, 0, "pairs in")
}

func TestBenchRefusesAServerGivenTwice(t *testing.T) {
	c := startMasters(t, 3)

	got := execute(envWith(append(c.urls(), c.urls()[0])...), "bench")

	got.assertExit(t, exitUnfit, "is the same server as")
}

func TestBenchExitsWith69WithoutAQuorum(t *testing.T) {
	c := startMasters(t, 3)
	c.killMasters(0, 1)

	got := execute(c.env(), "bench")

	got.assertExit(t, exitNoQuorum, "1 of 3 masters are usable, but a lock needs 2")
}

func TestBenchExitsWith70IfItLosesLocks(t *testing.T) {
	tests := []struct {
		name      string
		loseEvery int
		want      string
	}{
		{name: "every second lock", loseEvery: 2, want: "2 failed"},
		{name: "every lock", loseEvery: 1, want: "4 failed"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := startMasters(t, 1)
			// Deleting the key right after a grant makes the release fail, and with it one of the four pairs.
			grants := 0
			addLeaseOptions(t, onGrant(func(name string) {
				grants++
				if grants%tt.loseEvery == 0 {
					c.masters[0].Client().Del(bounded(t), name)
				}
			}))

			got := execute(c.env(), "bench", "--clients=1", "--count=4", "--duration=1m", longTTL)

			got.assertExit(t, exitInternal, tt.want)
		})
	}
}

// The only master passes bench's initial check, and dies between the first grant and its release.
func TestBenchExitsWith69IfTheMastersFailAfterItsCheck(t *testing.T) {
	c := startMasters(t, 1)
	kill := sync.OnceFunc(func() { c.masters[0].Kill(bounded(t)) })
	addLeaseOptions(t, onGrant(func(string) { kill() }), redlock.WithMaxWait(0))

	got := execute(c.env(), "bench", "--clients=1", "--count=1", "--duration=1m", longTTL)

	got.assertExit(t, exitNoQuorum, "0 pairs")
}

// addLeaseOptions adds options to the clients of all commands until the test ends. The test must not be parallel.
func addLeaseOptions(t *testing.T, opts ...redlock.Option) {
	leaseOptions = func(ttl time.Duration) []redlock.Option { return append(withLongTimeout(ttl), opts...) }
	t.Cleanup(func() { leaseOptions = withLongTimeout })
}

// onGrant returns an option that calls f with the lock name after each grant.
func onGrant(f func(name string)) redlock.Option {
	return redlock.WithTrace(&redlock.Trace{Granted: func(name string, _ redlock.Token, _ time.Duration) { f(name) }})
}
