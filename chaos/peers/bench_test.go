//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestBenchPrintsEveryMeasurement(t *testing.T) {
	testenv.RedisServer(t)
	redlock := filepath.Join(t.TempDir(), "redlock")
	if out, err := exec.Command("go", "build", "-C", "../..", "-o", redlock, "./cmd/redlock").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	// No contender can be faster than one round trip, unless it avoids the relay.
	const trips = `[1-9]\d*\.\d+`
	const (
		header  = `.*\n\n.*\n.*\n`
		name    = `\|[^|]+`
		ours    = `\| quorumlock[^|]+(\| +\d+ )+\|\n`
		peer    = `(` + name + `(\| +\d+ \([\d.]+:1\) )+\|\n)`
		latency = `(` + name + `\| +` + trips + ` / ` + trips + ` \| +` + trips + ` \|\n)`
	)
	assertOutputMatches(t, []string{"bench", "--rounds=1", "--interval=1ms", "--redlock", redlock},
		`128 callers.*four callers.*one caller.*32 clients`,
		`Five masters: throughput, 1 to 2 ms`+header+ours+peer+`{6}\n`,
		`Five masters: throughput, loopback`+header+ours+peer+`{5}\n`,
		`Five masters: latency`+header+latency+`{7}\n`,
		`One Redis: throughput, 1 to 2 ms`+header+ours+peer+`{4}\n`,
		`One Redis: throughput, loopback`+header+ours+peer+`{4}\n`,
		`One Redis: latency`+header+latency+`{5}\n`,
		`AcquireAll.* `+trips+` round trips`,
		`silent master.*\d ms`,
		`slots.* [1-9]\d+ / [1-9]\d+ bytes`)
}

func TestContendCountsTheAttemptsOfBothLibraries(t *testing.T) {
	testenv.RedisServer(t)
	const cells = ` +\| +\d+ / \d+ \| +[\d.]+ \| +[1-9][\d.]+ / [1-9][\d.]+ \|`
	assertOutputMatches(t, []string{"contend", "--rounds=1", "--interval=500ms", "--processes=3"}, "3, 1ms"+cells, "3, 20ms"+cells)
}

func assertOutputMatches(t *testing.T, args []string, patterns ...string) {
	t.Helper()
	cmd := exec.Command(os.Args[0], args...)
	cmd.Env, cmd.Stderr = append(cmd.Environ(), programVar+"=1"), t.Output()
	out, err := cmd.Output()
	t.Logf("%s", out)
	must(t, err)
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).Match(out) {
			t.Errorf("no line matches %s", pattern)
		}
	}
}
