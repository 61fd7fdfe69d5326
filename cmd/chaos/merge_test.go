//go:build unix

package main

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/internal/shard"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// tenSchedules starts a command line that searches one combination, in which the lock holds.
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
	testenv.NoError(t, runLine(t.Context(), &output, line))
	return output.String()
}

func interruptSearch(t *testing.T, flags string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	wantErrorWith(t, runLine(ctx, io.Discard, tenSchedules+flags), "stopped early")
}

func wantErrorWith(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want one with %q", err, want)
	}
}

func wantOutputWith(t *testing.T, output, want string) {
	t.Helper()
	if !strings.Contains(output, want) {
		t.Errorf("got output %q, want it to contain %q", output, want)
	}
}

func assertMergedRuns(t *testing.T, want int) {
	t.Helper()
	merged, err := report.Load("out/search.json")
	testenv.NoError(t, err)
	got := 0
	for _, c := range merged.Cells {
		got += c.Runs
	}
	if got != want {
		t.Errorf("got %d runs, want %d", got, want)
	}
}

func TestMergeRefusesAnInterruptedShard(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRunLine(t, tenSchedules+"--out a.json") // this earlier file must not hide the interruption
	interruptSearch(t, "--time 1h --out a.json")

	err := runLine(t.Context(), io.Discard, "merge --wait 1ms a.json")

	wantErrorWith(t, err, "a.json: shard 0/1 was interrupted")
	if _, err := os.Stat("out/search.json"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("stat of the merged file: got %v, want %v", err, fs.ErrNotExist)
	}
}

func TestMergeRefusesAShardThatStoppedOnAnError(t *testing.T) {
	t.Chdir(t.TempDir())
	testenv.NoError(t, os.Mkdir("a-stories.json", 0o755))
	wantErrorWith(t, runLine(t.Context(), io.Discard, tenSchedules+"--out a.json"), "save the stories")

	err := runLine(t.Context(), io.Discard, "merge a.json")

	wantErrorWith(t, err, "run that shard again")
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
	rerun := onWaiting(func() { mustRunLine(t, tenSchedules+"--out a.json") })

	err := runLine(testenv.Bounded(t), rerun, "merge --wait 1h a.json")

	testenv.NoError(t, err)
	assertMergedRuns(t, 10)
}

func TestMergeWarnsOfAShardThatReachedItsTimeLimit(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRunLine(t, tenSchedules+"--shard 0/2 --out a.json")
	endless := tenSchedules + "--schedules 1000000000 --time 1ns --shard 1/2 --out b.json"
	wantErrorWith(t, runLine(t.Context(), io.Discard, endless), "stopped early")

	output := mustRunLine(t, "merge a.json b.json")

	wantOutputWith(t, output, "b.json is incomplete: shard 1/2 reached its --time limit after 0 of 1")
	assertMergedRuns(t, 10)
}

func TestMergeCountsADuplicateOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRunLine(t, tenSchedules+"--out a.json")
	mustRunLine(t, tenSchedules+"--out rerun.json")
	testenv.NoError(t, os.Link("a.json", "copy.json"))

	output := mustRunLine(t, "merge a.json a.json copy.json rerun.json")

	wantOutputWith(t, output, "copy.json duplicates a.json")
	assertMergedRuns(t, 10)
}

func TestMergeTellsOlderShardsFromTheirCopies(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRunLine(t, tenSchedules+"--out a.json")
	older, err := report.Load("a.json")
	testenv.NoError(t, err)
	older.Shards = nil
	testenv.NoError(t, older.Save("a.json"))
	testenv.NoError(t, older.Save("copy.json"))
	older.Meta.DurationS++
	testenv.NoError(t, older.Save("b.json"))

	mustRunLine(t, "merge a.json copy.json b.json")

	assertMergedRuns(t, 20)
}

func TestMergeWarnsOfOverlappingShards(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRunLine(t, tenSchedules+"--shard 0/4 --out a.json")
	mustRunLine(t, "merge a.json --out merged.json")
	for _, flags := range []string{"--shard 0/2", "--shard 1/3", "--seed 36", "--guard fencing", "--guard="} {
		t.Run(flags, func(t *testing.T) {
			mustRunLine(t, tenSchedules+"--out b.json "+flags)

			for _, files := range []string{"a.json b.json", "b.json a.json", "merged.json b.json"} {
				wantOutputWith(t, mustRunLine(t, "merge "+files), "share schedules")
			}
		})
	}
}

func TestMergeSumsDisjointShards(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRunLine(t, tenSchedules+"--shard 0/4 --out a.json")
	for _, flags := range []string{
		"--shard 2/4", "--shard 1/2", "--seed 37", "--guard cas", "--fault no-fault", "--workload stock",
	} {
		t.Run(flags, func(t *testing.T) {
			mustRunLine(t, tenSchedules+"--out b.json "+flags)

			output := mustRunLine(t, "merge a.json b.json")

			if strings.Contains(output, "warning:") {
				t.Errorf("got output %q, want no warning", output)
			}
			assertMergedRuns(t, 20)
		})
	}
}

func TestMergeRefusesUnrelatedJSON(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, text := range []string{`null`, `{"name": "app"}`, `{"cells": [{"id": 1}]}`, `{"shards": [{"id": 1}]}`} {
		t.Run(text, func(t *testing.T) {
			testenv.NoError(t, os.WriteFile("a.json", []byte(text), 0o644))

			err := runLine(t.Context(), io.Discard, "merge a.json")

			wantErrorWith(t, err, "a.json does not contain the results of a search")
		})
	}
}

func TestMergeNamesNoStoriesFile(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRunLine(t, tenSchedules+"--out a.json")

	output := mustRunLine(t, "merge a.json")

	if strings.Contains(output, "-stories.json") {
		t.Errorf("got output %q, want no stories file", output)
	}
}

func TestReportPrintsAnIncompleteShard(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRunLine(t, tenSchedules+"--out a.json")
	results, err := report.Load("a.json")
	testenv.NoError(t, err)
	results.Shards = []shard.Shard{{Count: 1, Schedules: 10, Planned: 2, Searched: 1, Failed: true}}
	testenv.NoError(t, results.Save("a.json"))

	output := mustRunLine(t, "report a.json")

	wantOutputWith(t, output, "client-pause")
	wantOutputWith(t, output, "was interrupted after 1 of 2 combinations")
}
