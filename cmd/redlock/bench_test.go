//go:build unix

package main

import (
	"strings"
	"testing"
)

func TestBenchDeletesItsKeys(t *testing.T) {
	c := startMasters(t, 3)
	c.do("SET other data")
	before := c.keys()
	execute(c.env(), "bench", "--clients", "3", "--count", "20", "--duration", "1m", longTTL).
		want(t, 0, "a lock for each client (3 clients): 20 pairs", "one lock for all (3 clients): 20 pairs", "p99", "acquire", "release")
	eventually(t, "bench has deleted its keys", func() bool { return strings.Join(c.keys(), " ") == strings.Join(before, " ") })
	execute(c.env(), "bench", "--clients", "2", "--duration", "1s", longTTL).want(t, 0, "pairs in")
	execute(envWith(append(c.urls(""), c.urls("")[0])...), "bench").want(t, exitUnfit, "is the same server as")
	c.kill(0, 1)
	execute(c.env(), "bench").want(t, exitNoQuorum, "1 of 3 masters can be used, and a lock needs 2")
}
