//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// One round of 1 ms gives meaningless figures, so this test checks only that each table has all its
// rows, with a number in every cell.
func TestBenchPrintsEveryMeasurement(t *testing.T) {
	testenv.RedisServer(t)
	redlock := filepath.Join(t.TempDir(), "redlock")
	testenv.DependsOnPackages(t, "../..", "./cmd/redlock")
	out, err := exec.Command("go", "build", "-C", "../..", "-buildvcs=false", "-o", redlock, "./cmd/redlock").CombinedOutput()
	require.NoError(t, err, "%s", out)

	// A count of round trips is at least 1, unless a contender bypasses the relay.
	const trips = `[1-9]\d*\.\d+`
	// The parts of a Markdown table.
	const (
		header = `.*\n\n.*\n.*\n` // the rest of the title, and the table's head
		name   = `\|[^|]+`        // the first cell of a row
		// | quorumlock | 900 | 800 |
		ours = `\| quorumlock[^|]+(\| +\d+ )+\|\n`
		// | redsync | 450 (2.00:1) | 400 (2.00:1) |
		peer = `(` + name + `(\| +\d+ \([\d.]+:1\) )+\|\n)`
		// | redsync | 1.10 / 1.50 | 2.20 |
		latency = `(` + name + `\| +` + trips + ` / ` + trips + ` \| +` + trips + ` \|\n)`
	)

	// rows matches n rows of a table, and the blank line that ends it.
	rows := func(n int, row string) string { return strings.Repeat(row, n) + `\n` }

	// Five masters have six peers, of which only five run on loopback and on a hot lock. One Redis has
	// four. One peer of each gets more calls than it can serve. A latency table has one more row, for quorumlock.
	assertOutputMatches(t, []string{"bench", "--rounds=1", "--interval=1ms", "--redlock", redlock},
		`128 callers.*1,024 callers.*four callers.*one caller.*32 clients`,
		`Five masters: throughput, 1, 1, 1.5, 2 and 2 ms away`+header+ours+rows(6, peer),
		`Five masters: throughput, loopback`+header+ours+rows(5, peer),
		`Five masters: more calls`+header+ours+rows(1, peer),
		`Five masters: one hot lock`+header+ours+rows(5, peer),
		`Five masters: latency`+header+rows(7, latency),
		`One Redis: throughput, 1.5 ms away`+header+ours+rows(4, peer),
		`One Redis: throughput, loopback`+header+ours+rows(4, peer),
		`One Redis: more calls`+header+ours+rows(1, peer),
		`One Redis: one hot lock`+header+ours+rows(4, peer),
		`One Redis: latency`+header+rows(5, latency),
		`Five masters: latency.*\n\n.*locks/s, 1, 1, 30, 30 and 70 ms away.*handover, all 20 ms away`,
		`One Redis: latency.*\n\n.*locks/s, 30 ms away.*handover, 20 ms away`,
		`AcquireAll.* `+trips+` round trips`,
		`with masters 1, 1, 30, 30 and 70 ms away +\| +\d+ ms`,
		`master silent +\| +\d+ ms`,
		`slots.* [1-9]\d+ / [1-9]\d+ bytes`)
}

func TestContendCountsAttemptsForBothLibraries(t *testing.T) {
	testenv.RedisServer(t)
	// For example: | 90 / 45 | 2.00 | 1.5 / 3.0 |
	const cells = ` +\| +\d+ / \d+ \| +[\d.]+ \| +[1-9][\d.]+ / [1-9][\d.]+ \|`

	// A row starts with the number of processes, and the time for which each holds the lock.
	assertOutputMatches(t, []string{"contend", "--rounds=1", "--interval=500ms", "--processes=3"},
		"3, 1ms"+cells,
		"3, 20ms"+cells)
}

// assertOutputMatches runs peers with args, and checks that its output matches each regular expression.
func assertOutputMatches(t *testing.T, args []string, patterns ...string) {
	t.Helper()
	cmd := exec.Command(os.Args[0], args...)
	cmd.Env = append(cmd.Environ(), programVar+"=1")
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	t.Logf("%s", out)
	require.NoError(t, err)

	for _, pattern := range patterns {
		assert.Regexp(t, pattern, string(out))
	}
}
