//go:build unix

package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/agent"
	"github.com/quorumlock/quorumlock/chaos/report"
)

// The client processes are this test binary, once more.
func TestMain(m *testing.M) {
	agent.RunClientIfChild()
	if os.Getenv(programVar) != "" {
		main()
	}
	os.Exit(m.Run())
}

func TestRunReturnsStatusThreeForWrongArguments(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"run", "--scenario", "no-such-thing"},
		{"run", "--scheme", "no-such-thing"},
		{"run", "--guard", "no-such-thing"},
		{"run", "--nodes", "no-such-thing"},
		{"run", "--scenario", "same-lock-two-grants", "--scheme", "single"},
		{"run", "--out", file},
		{"run", "--no-such-flag"},
		{"run", "argument"},
		{"report", file},
		{"report", file + "-that-is-not-there"},
		{"search", "--schedules", "0"},
		{"search", "--shard", "2/2"},
		{"search", "--shard", "x"},
		{"search", "--fault", "no-such-thing"},
		{"replay", "no such plan"},
		{"replay"},
		{"replay", "--scheme", "redlock"},
		{"replay", "--scheme", "redlock", "--fault", "none", "--guard", "all", "--from", file},
		{"replay", "--scheme", "redlock", "redlock client-pause none counter 2x1 4 1@7:pause,913ms"},
		{"search", "--workload", "no-such-thing"},
		{"soak", "--guard", "no-such-thing"},
		{"soak", "--scheme", "single"}, // one master
		{"soak", "--minutes", "0.01"},
		{"soak", "--clients", "1"},
		{"soak", "--nodes", "no-such-thing"},
		{"merge"},
		{"no-such-command"},
	} {
		if got := run(args); got != failed {
			t.Errorf("chaos %s: exit status %d, want %d", strings.Join(args, " "), got, failed)
		}
	}
}

func TestSearchKeepsOldResultsAfterWrongArguments(t *testing.T) {
	out := filepath.Join(t.TempDir(), "search.json")
	if err := os.WriteFile(storiesBeside(out), []byte("found"), 0o644); err != nil {
		t.Fatal(err)
	}
	run([]string{"search", "--shard", "2/2", "--out", out})
	if kept, err := os.ReadFile(storiesBeside(out)); string(kept) != "found" {
		t.Errorf("the stories are %q now, %v", kept, err)
	}
}

func TestSearchPrintsAReplayCommand(t *testing.T) {
	cell := func(scheme string, verdict chaos.Outcome) report.Cell {
		return report.Cell{Scheme: scheme, Verdict: verdict, Replay: "the story of " + scheme}
	}
	for want, cells := range map[string][]report.Cell{
		"":                     {cell("single", chaos.Holds), cell("redlock", chaos.Holds)},
		"the story of single":  {cell("no-lock", chaos.Holds), cell("single", chaos.Breaks), cell("setnx", chaos.Breaks)},
		"the story of redlock": {cell("single", chaos.Breaks), cell("redlock", chaos.Breaks)},
	} {
		if got := example(cells); got != want {
			t.Errorf("want %q: %q", want, got)
		}
	}
}

func TestHelpAndListSucceed(t *testing.T) {
	for _, args := range [][]string{{"--help"}, {"run", "--help"}, {"soak", "--help"}, {"list"}} {
		if got := run(args); got != asExpected {
			t.Errorf("chaos %s: exit status %d", strings.Join(args, " "), got)
		}
	}
}

func TestMergeJoinsShards(t *testing.T) {
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	args := []string{"--scheme", "redlock", "--fault", "client-pause", "--schedules", "40"}
	search := func(out string, more ...string) {
		t.Helper()
		if got := run(slices.Concat([]string{"search", "--out", file(out)}, args, more)); got == failed {
			t.Fatalf("search %v: exit status %d", more, got)
		}
	}
	search("0", "--shard", "0/2", "--guard", "all")
	search("1", "--shard", "1/2", "--guard", "all")
	if got := run([]string{"merge", file("0"), file("1"), "--out", file("merged")}); got != asExpected {
		t.Errorf("merge: exit status %d", got)
	}
	merged, err := report.Load(file("merged"))
	if err != nil || len(merged.Cells) != 1 || merged.Cells[0].Runs != 80 {
		t.Errorf("merged: %+v, %v", merged.Cells, err)
	}
}

// A plan, the file of results that has it, and the story beside that file tell one story.
func TestReplayPrintsARunFromItsPlanOrResults(t *testing.T) {
	out := filepath.Join(t.TempDir(), "search.json")
	cell := []string{"--scheme", "redlock", "--fault", "client-pause", "--guard", "none"}
	if got := run(slices.Concat([]string{"search", "--schedules", "300", "--out", out}, cell)); got != asExpected {
		t.Fatalf("search: exit status %d", got)
	}
	results, err := report.Load(out)
	if err != nil {
		t.Fatal(err)
	}
	told := replay(t, results.Cells[0].Plan)
	for _, want := range []string{"  1 ", "lost update", "=> breaks", "not linearizable"} {
		if !strings.Contains(told, want) {
			t.Errorf("nothing is said of %q:\n%s", want, told)
		}
	}
	if again := replay(t, slices.Concat([]string{"--from", out}, cell)...); again != told {
		t.Errorf("from the results it is another story:\n%s\nbut was:\n%s", again, told)
	}
	if stories, err := storiesOf(out); err != nil || len(stories) != 1 || stories[0].Key != results.Cells[0].Key() {
		t.Errorf("%v: the stories are %v", err, stories)
	}
}

func TestReplayPrintsTheScheduleOfASeed(t *testing.T) {
	cell := []string{"--scheme", "redlock", "--fault", "client-pause", "--guard", "none", "--seed", "7"}
	if one, two := replay(t, cell...), replay(t, cell...); one != two || !strings.Contains(one, "acquires the lock") {
		t.Errorf("it is:\n%s\nand then:\n%s", one, two)
	}
}

func replay(t *testing.T, args ...string) string {
	t.Helper()
	var said bytes.Buffer
	cmd := replayCommand()
	cmd.SetArgs(args)
	cmd.SetOut(&said)
	if err := cmd.Execute(); err != nil {
		t.Fatalf("replay %v: %v", args, err)
	}
	return said.String()
}

func TestRunPrintsEventsAndWritesResults(t *testing.T) {
	out := t.TempDir()
	var said bytes.Buffer
	err := play(t.Context(), &said, selection{nodes: "embedded", scenario: "gc-pause", scheme: "redlock", guard: "none", resource: inMemory, out: out})
	if err != nil {
		t.Fatalf("%v\n%s", err, &said)
	}
	for _, want := range []string{"Kleppmann", "is stopped (SIGSTOP)", "lost update", "breaks, as expected", "breaks        gc-pause", "WARNING"} {
		if !strings.Contains(said.String(), want) {
			t.Errorf("nothing is said of %q:\n%s", want, &said)
		}
	}
	results, err := report.Load(filepath.Join(out, partialFolder, "results.json"))
	if err != nil {
		t.Fatal(err)
	}
	if len(results.Cells) != 1 || results.Cells[0].Verdict != chaos.Breaks || results.Cells[0].Reached != 1 {
		t.Errorf("the results are %+v", results.Cells)
	}
	stories, err := report.LoadStories(filepath.Join(out, partialFolder, "results-stories.json"))
	if err != nil || len(stories) != 1 || stories[0].Key != results.Cells[0].Key() || len(stories[0].Faults()) == 0 {
		t.Errorf("the stories are %+v, %v", stories, err)
	}
	page, err := os.ReadFile(filepath.Join(out, partialFolder, "report.html"))
	if err != nil || !bytes.Contains(page, []byte("lost update")) {
		t.Errorf("the page does not show the damage: %v", err)
	}
	if !strings.Contains(results.Cells[0].Replay, "SCENARIO=gc-pause SCHEME=redlock GUARD=no-guard") {
		t.Errorf("the replay command is %q", results.Cells[0].Replay)
	}
}

func TestInterruptedRunKeepsItsResults(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	var said bytes.Buffer
	w := writerFunc(func(p []byte) (int, error) {
		if bytes.Contains(p, []byte("[2/")) {
			interrupt()
		}
		return said.Write(p)
	})
	out := t.TempDir()
	err := play(ctx, w, selection{nodes: "embedded", scenario: "gc-pause", scheme: "redlock", resource: inMemory, out: out})
	if !errors.Is(err, context.Canceled) || errors.As(err, new(status)) {
		t.Errorf("the error is %v", err)
	}
	if !strings.Contains(said.String(), "the harness stopped after 1 of 4 runs") {
		t.Errorf("it says:\n%s", &said)
	}
	if results, err := report.Load(filepath.Join(out, partialFolder, "results.json")); err != nil || len(results.Cells) != 1 {
		t.Errorf("it kept %+v, %v", results, err)
	}
}

func TestAgreeNeedsAYes(t *testing.T) {
	for answer, want := range map[string]bool{"y\n": true, "Yes\n": true, "n\n": false, "\n": false, "": false, "maybe\n": false} {
		var said bytes.Buffer
		err := agree(t.Context(), &said, strings.NewReader(answer), "Keys will be written.")
		if got := err == nil; got != want {
			t.Errorf("%q: %v", answer, err)
		}
		if !strings.HasPrefix(said.String(), "Keys will be written.\n") {
			t.Errorf("it says %q", &said)
		}
	}
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	unanswered, _ := io.Pipe()
	defer unanswered.Close()
	if err := agree(ctx, io.Discard, unanswered, ""); !errors.Is(err, context.Canceled) {
		t.Errorf("interrupted: %v", err)
	}
}

func TestReportWritesTheSamePage(t *testing.T) {
	out := t.TempDir()
	file := func(name string) string { return filepath.Join(out, partialFolder, name) }
	sel := selection{nodes: "embedded", scenario: "gc-pause", scheme: "single", guard: "none", resource: inMemory, out: out}
	if err := play(t.Context(), io.Discard, sel); err != nil {
		t.Fatal(err)
	}
	again := func(name string) []byte {
		t.Helper()
		if got := run([]string{"report", file("results.json"), "--html", file(name)}); got != asExpected {
			t.Fatalf("report: exit status %d", got)
		}
		page, err := os.ReadFile(file(name))
		if err != nil {
			t.Fatal(err)
		}
		return page
	}
	first, err := os.ReadFile(file("report.html"))
	if err != nil || !bytes.Equal(again("again.html"), first) {
		t.Errorf("the page is another one now, %v", err)
	}
	if err := os.Remove(file("results-stories.json")); err != nil {
		t.Fatal(err)
	}
	if page := again("counts.html"); !bytes.Contains(page, []byte("SCENARIO=gc-pause")) {
		t.Error("without the stories the page lacks the counts")
	}
}

func TestPartialRunKeepsTheResultsOfACompleteOne(t *testing.T) {
	out := t.TempDir()
	whole := filepath.Join(out, "results.json")
	if err := os.WriteFile(whole, []byte("whole"), 0o644); err != nil {
		t.Fatal(err)
	}
	sel := selection{nodes: "embedded", scenario: "gc-pause", scheme: "single", guard: "none", resource: inMemory, out: out}
	if err := play(t.Context(), io.Discard, sel); err != nil {
		t.Fatal(err)
	}
	if kept, err := os.ReadFile(whole); string(kept) != "whole" {
		t.Errorf("results.json has %q, %v", kept, err)
	}
	if got := run([]string{"report", filepath.Join(out, partialFolder, "results.json")}); got != failed {
		t.Errorf("RESULTS.md from a part: exit status %d, want %d", got, failed)
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestRunPlaysTheBreakFirst(t *testing.T) {
	t.Parallel()
	var said bytes.Buffer
	if err := play(t.Context(), &said, selection{nodes: "embedded", scenario: "gc-pause", resource: inMemory, out: t.TempDir()}); err != nil {
		t.Fatal(err)
	}
	if text := said.String(); !strings.Contains(text, "[1/12] scenario gc-pause, lock redlock, no guard") || !strings.Contains(text, "[2/12] scenario gc-pause, lock redlock, guard writes") {
		t.Errorf("it says:\n%s", text)
	}
}

func TestExitWithDescribesUnexpectedResults(t *testing.T) {
	c := report.Cell{Fault: "gc-pause", Scheme: "redlock", Guard: chaos.GuardReadsWrites, Overlaps: 1, Verdict: chaos.Breaks, Expected: chaos.Holds, Replay: "make chaos"}
	var said bytes.Buffer
	err := exitWith(&said, report.Results{Cells: []report.Cell{c}})
	if !errors.Is(err, status(unexpected)) || !strings.Contains(said.String(), "two clients held the lock at once") {
		t.Errorf("%v: %s", err, &said)
	}
}

func TestTypedOmitsEmptyFlags(t *testing.T) {
	if got := typed([]string{"run", "--nodes", "auto", "--scheme", "", "--out", "out", "--guard", ""}); got != "chaos run --nodes auto --out out" {
		t.Errorf("it is %q", got)
	}
}
