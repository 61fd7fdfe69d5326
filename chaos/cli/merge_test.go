//go:build unix

package cli

import (
	"context"
	"io"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/shard"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// A search runs one random schedule per seed, and --shard i/n gives it every n-th seed, starting at i. The
// default is shard 0/1, the whole search. The merge command adds up the shards' result files.

// tenSchedules starts a command line that searches one combination, in which the lock holds. A flag that is
// appended to it overrides the same flag here.
const tenSchedules = "search --scheme redlock --fault client-pause --guard reads+writes --schedules 10 "

// runLine runs a command line, and writes both of its output streams to w.
func runLine(ctx context.Context, w io.Writer, line string) error {
	root := rootCommand()
	root.SetArgs(strings.Fields(line))
	root.SetOut(w)
	root.SetErr(w)
	return root.ExecuteContext(ctx)
}

// mustRunLine runs a command line that must succeed, and returns its output.
func mustRunLine(t *testing.T, line string) string {
	t.Helper()
	var output strings.Builder
	require.NoError(t, runLine(t.Context(), &output, line))
	return output.String()
}

// interruptSearch runs a search whose context is already canceled, so that it saves an interrupted shard.
func interruptSearch(t *testing.T, flags string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	assert.ErrorContains(t, runLine(ctx, io.Discard, tenSchedules+flags), "stopped early")
}

// assertMergedRuns checks the total number of runs in merge's default output file.
func assertMergedRuns(t *testing.T, want int) {
	t.Helper()
	merged, err := report.Load("out/search.json")
	require.NoError(t, err)
	got := 0
	for _, c := range merged.Cells {
		got += c.Runs
	}
	assert.Equal(t, want, got, "merged runs")
}

func TestMergeRefusesAnInterruptedShard(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRunLine(t, tenSchedules+"--out a.json") // this earlier file must not hide the interruption
	interruptSearch(t, "--time 1h --out a.json")

	err := runLine(t.Context(), io.Discard, "merge --wait 1ms a.json")

	assert.ErrorContains(t, err, "a.json: shard 0/1 was interrupted")
	_, err = os.Stat("out/search.json")
	assert.ErrorIs(t, err, fs.ErrNotExist)
}

func TestMergeRefusesAShardThatStoppedOnAnError(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("a-stories.json", 0o755)) // blocks the stories file
	assert.ErrorContains(t, runLine(t.Context(), io.Discard, tenSchedules+"--out a.json"), "save the stories")

	err := runLine(t.Context(), io.Discard, "merge a.json")

	assert.ErrorContains(t, err, "run that shard again")
}

// onWaiting is a writer that is called when a merge announces that it is waiting.
type onWaiting func()

func (f onWaiting) Write(p []byte) (int, error) {
	if strings.HasPrefix(string(p), "waiting for a shard") {
		f()
	}
	return len(p), nil
}

func TestMergeWaitsForTheRerunOfAnInterruptedShard(t *testing.T) {
	t.Chdir(t.TempDir())
	interruptSearch(t, "--out a.json")
	rerunOnceMergeWaits := onWaiting(func() { mustRunLine(t, tenSchedules+"--out a.json") })

	err := runLine(testenv.Bounded(t), rerunOnceMergeWaits, "merge --wait 1h a.json")

	require.NoError(t, err)
	assertMergedRuns(t, 10)
}

func TestMergeWarnsOfAShardThatReachedItsTimeLimit(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRunLine(t, tenSchedules+"--shard 0/2 --out a.json")
	endless := tenSchedules + "--schedules 1000000000 --time 1ns --shard 1/2 --out b.json"
	assert.ErrorContains(t, runLine(t.Context(), io.Discard, endless), "stopped early")

	output := mustRunLine(t, "merge a.json b.json")

	assert.Contains(t, output, "b.json is incomplete: shard 1/2 reached its --time limit after 0 of 1")
	assertMergedRuns(t, 10)
}

func TestMergeCountsADuplicateOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRunLine(t, tenSchedules+"--out a.json")
	mustRunLine(t, tenSchedules+"--out rerun.json")
	require.NoError(t, os.Link("a.json", "copy.json"))

	output := mustRunLine(t, "merge a.json a.json copy.json rerun.json")

	assert.Contains(t, output, "copy.json duplicates a.json")
	assertMergedRuns(t, 10)
}

// In results without the field shards, merge can recognize only copies.
func TestMergeDetectsDuplicatesWithoutShards(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRunLine(t, tenSchedules+"--out a.json")
	results, err := report.Load("a.json")
	require.NoError(t, err)
	results.Shards = nil
	require.NoError(t, results.Save("a.json"))
	require.NoError(t, results.Save("copy.json"))
	results.Meta.DurationS++ // a different search
	require.NoError(t, results.Save("b.json"))

	mustRunLine(t, "merge a.json copy.json b.json")

	assertMergedRuns(t, 20) // ten each from a.json and b.json
}

// The ten schedules of shard 0/4 have the seeds 0, 4, ..., 36. Each case repeats at least one of them.
func TestMergeWarnsOfOverlappingShards(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRunLine(t, tenSchedules+"--shard 0/4 --out a.json")
	mustRunLine(t, "merge a.json --out merged.json")

	tests := []struct{ name, flags string }{
		{name: "even seeds", flags: "--shard 0/2"},
		{name: "seeds 1, 4, 7 and so on", flags: "--shard 1/3"},
		{name: "starts at the last seed", flags: "--seed 36"},
		{name: "another name for the same guard", flags: "--guard fencing"},
		{name: "all guards", flags: "--guard="},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			mustRunLine(t, tenSchedules+"--out b.json "+tt.flags)

			for _, files := range []string{"a.json b.json", "b.json a.json", "merged.json b.json"} {
				output := mustRunLine(t, "merge "+files)

				assert.Contains(t, output, "share schedules", "merge %s", files)
			}
		})
	}
}

// Each case either avoids the seeds of shard 0/4, which are 0, 4, ..., 36, or searches something else with them.
func TestMergeSumsDisjointShards(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRunLine(t, tenSchedules+"--shard 0/4 --out a.json")

	tests := []struct{ name, flags string }{
		{name: "seeds 2, 6, 10 and so on", flags: "--shard 2/4"},
		{name: "odd seeds", flags: "--shard 1/2"},
		{name: "starts after the last seed", flags: "--seed 37"},
		{name: "another guard", flags: "--guard cas"},
		{name: "another fault", flags: "--fault no-fault"},
		{name: "another workload", flags: "--workload stock"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			mustRunLine(t, tenSchedules+"--out b.json "+tt.flags)

			output := mustRunLine(t, "merge a.json b.json")

			assert.NotContains(t, output, "warning:")
			assertMergedRuns(t, 20)
		})
	}
}

func TestMergeRefusesUnrelatedJSON(t *testing.T) {
	t.Chdir(t.TempDir())

	tests := []struct{ name, json string }{
		{name: "null", json: `null`},
		{name: "unknown field", json: `{"name": "app"}`},
		{name: "another program's cells", json: `{"cells": [{"id": 1}]}`},
		{name: "another program's shards", json: `{"shards": [{"id": 1}]}`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			require.NoError(t, os.WriteFile("a.json", []byte(tt.json), 0o644))

			err := runLine(t.Context(), io.Discard, "merge a.json")

			assert.ErrorContains(t, err, "a.json does not contain the results of a search")
		})
	}
}

func TestMergeNamesNoStoriesFile(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRunLine(t, tenSchedules+"--out a.json")

	output := mustRunLine(t, "merge a.json")

	assert.NotContains(t, output, "-stories.json")
}

func TestReportPrintsAnIncompleteShard(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRunLine(t, tenSchedules+"--out a.json")
	results, err := report.Load("a.json")
	require.NoError(t, err)
	results.Shards = []shard.Shard{{Count: 1, Schedules: 10, Planned: 2, Searched: 1, Failed: true}}
	require.NoError(t, results.Save("a.json"))

	output := mustRunLine(t, "report a.json")

	assert.Contains(t, output, "client-pause")
	assert.Contains(t, output, "was interrupted after 1 of 2 combinations")
}
