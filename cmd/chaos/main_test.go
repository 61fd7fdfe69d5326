//go:build unix

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/external"
	"github.com/quorumlock/quorumlock/chaos/external/testlock"
	"github.com/quorumlock/quorumlock/chaos/live/agent"
	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/chaos/suite"
	"github.com/quorumlock/quorumlock/chaos/suite/progress"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// The client processes are this test binary, once more.
func TestMain(m *testing.M) {
	logging.Disable()
	testlock.RunIfAsked()
	agent.RunClientIfChild()
	if os.Getenv(programVar) != "" {
		main()
	}
	os.Setenv(playgroundVar, "0") // the tests of package report build it
	os.Exit(m.Run())
}

func TestRunReturnsStatusThreeForWrongArguments(t *testing.T) {
	t.Chdir(t.TempDir()) // some commands create the default folder for results before they fail
	file := filepath.Join(t.TempDir(), "file")
	testenv.NoError(t, os.WriteFile(file, nil, 0o644))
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
		{"play", "no such plan"},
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
		assertExit(t, failed, args...)
	}
}

func TestSearchKeepsOldResultsAfterWrongArguments(t *testing.T) {
	out := filepath.Join(t.TempDir(), "search.json")
	testenv.NoError(t, os.WriteFile(storiesPath(out), []byte("found"), 0o644))
	run([]string{"search", "--shard", "2/2", "--out", out})
	if kept, err := os.ReadFile(storiesPath(out)); string(kept) != "found" {
		t.Errorf("the stories are %q now, %v", kept, err)
	}
}

func TestReplayExampleChoosesABreakAndPrefersRedlock(t *testing.T) {
	cell := func(scheme string, verdict chaos.Outcome) report.Cell {
		return report.Cell{Scheme: scheme, Verdict: verdict, Replay: "the story of " + scheme}
	}
	for want, cells := range map[string][]report.Cell{
		"":                     {cell("single", chaos.Holds), cell("redlock", chaos.Holds)},
		"the story of single":  {cell("no-lock", chaos.Holds), cell("single", chaos.Breaks), cell("setnx", chaos.Breaks)},
		"the story of redlock": {cell("single", chaos.Breaks), cell("redlock", chaos.Breaks)},
	} {
		if got := replayExample(cells); got != want {
			t.Errorf("want %q: %q", want, got)
		}
	}
}

func TestHelpAndListSucceed(t *testing.T) {
	for _, args := range [][]string{{"--help"}, {"run", "--help"}, {"soak", "--help"}, {"list"}} {
		assertExit(t, asExpected, args...)
	}
}

// A plan, the file of results that has it, and the story beside that file tell one story.
func TestReplayPrintsARunFromItsPlanOrResults(t *testing.T) {
	out := filepath.Join(t.TempDir(), "search.json")
	cell := []string{"--scheme", "redlock", "--fault", "client-pause", "--guard", "none"}
	assertExit(t, asExpected, slices.Concat([]string{"search", "--schedules", "300", "--out", out}, cell)...)
	results, err := report.Load(out)
	testenv.NoError(t, err)
	told := replay(t, results.Cells[0].Plan)
	assertContainsAll(t, told, "  1 ", "lost update", "=> breaks", "not linearizable")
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
	var printed bytes.Buffer
	cmd := replayCommand()
	cmd.SetArgs(args)
	cmd.SetOut(&printed)
	if err := cmd.Execute(); err != nil {
		t.Fatalf("replay %v: %v", args, err)
	}
	return printed.String()
}

// mustRunSuite plays a limited run, and returns its output and its results.
func mustRunSuite(t *testing.T, flags runFlags) (string, report.Results) {
	t.Helper()
	var printed strings.Builder
	if err := runSuite(testenv.Bounded(t), &printed, flags); err != nil {
		t.Fatalf("%v\n%s", err, &printed)
	}
	results, err := report.Load(filepath.Join(flags.out, partialFolder, "results.json"))
	testenv.NoError(t, err)
	return printed.String(), results
}

func assertExit(t *testing.T, want int, args ...string) {
	t.Helper()
	if got := run(args); got != want {
		t.Errorf("chaos %s: exit status %d, want %d", strings.Join(args, " "), got, want)
	}
}

func assertContainsAll(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is not in:\n%s", part, text)
		}
	}
}

func TestRunPrintsEventsAndWritesResults(t *testing.T) {
	out := t.TempDir()
	file := func(name string) string { return filepath.Join(out, partialFolder, name) }
	read := func(name string) string {
		data, err := os.ReadFile(file(name))
		testenv.NoError(t, err)
		return string(data)
	}
	testenv.NoError(t, os.WriteFile(file("../results.json"), []byte("of a complete run"), 0o644))
	printed, results := mustRunSuite(t, runFlags{nodes: "embedded", out: out, Options: suite.Options{Scenario: "gc-pause", Scheme: "redlock", Guard: "none", Resource: "memory"}})
	assertContainsAll(t, printed, "Kleppmann", "is paused (SIGSTOP)", "lost update", "breaks, as expected", "With the lock alone, redlock BROKE", "Not tried: fencing", "WARNING")
	if len(results.Cells) != 1 || results.Cells[0].Verdict != chaos.Breaks || results.Cells[0].Reached != 1 {
		t.Fatalf("the results are %+v", results.Cells)
	}
	stories, err := report.LoadStories(file("results-stories.json"))
	if err != nil || len(stories) != 1 || stories[0].Key != results.Cells[0].Key() || len(stories[0].Faults()) == 0 {
		t.Errorf("the stories are %+v, %v", stories, err)
	}
	assertContainsAll(t, read("report.html"), "lost update")
	assertContainsAll(t, results.Cells[0].Replay, "SCENARIO=gc-pause SCHEME=redlock GUARD=no-guard")

	t.Run("a partial run does not replace a complete one", func(t *testing.T) {
		assertContainsAll(t, read("../results.json"), "of a complete run")
		assertExit(t, failed, "report", file("results.json"))
	})
	t.Run("report writes the same page, or only the counts without the stories", func(t *testing.T) {
		assertExit(t, asExpected, "report", file("results.json"), "--html", file("again.html"))
		if read("again.html") != read("report.html") {
			t.Error("the pages differ")
		}
		testenv.NoError(t, os.Remove(file("results-stories.json")))
		assertExit(t, asExpected, "report", file("results.json"), "--html", file("counts.html"))
		assertContainsAll(t, read("counts.html"), "SCENARIO=gc-pause")
	})
}

func TestInterruptedRunKeepsItsResults(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	var printed bytes.Buffer
	w := writerFunc(func(p []byte) (int, error) {
		if bytes.Contains(p, []byte("[2/")) {
			interrupt()
		}
		return printed.Write(p)
	})
	out := t.TempDir()
	err := runSuite(ctx, w, runFlags{nodes: "embedded", out: out, Options: suite.Options{Scenario: "gc-pause", Scheme: "redlock", Resource: "memory"}})
	if !errors.Is(err, context.Canceled) || errors.As(err, new(status)) {
		t.Errorf("the error is %v", err)
	}
	results, err := report.Load(filepath.Join(out, partialFolder, "results.json"))
	if err != nil || len(results.Cells) == 0 {
		t.Errorf("it kept %+v, %v", results, err)
	}
	// After a stall, later runs pass the first one.
	assertContainsAll(t, printed.String(), fmt.Sprintf("the harness stopped after %d of 4 runs", len(results.Cells)))
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestExitWithDescribesUnexpectedResults(t *testing.T) {
	c := report.Cell{Fault: "gc-pause", Scheme: "redlock", Guard: chaos.GuardReadsWrites, Overlaps: 1, Verdict: chaos.Breaks, Expected: chaos.Holds, Replay: "make chaos"}
	var printed bytes.Buffer
	err := exitWith(&printed, report.Results{Cells: []report.Cell{c}})
	if !errors.Is(err, status(unexpected)) || !strings.Contains(printed.String(), "two clients held the lock at once") {
		t.Errorf("%v: %s", err, &printed)
	}
}

func TestRunNamesTheErrorOfALockProgram(t *testing.T) {
	for command, want := range map[string]string{
		"no-such-program":                            "no-such-program",
		"sh -c 'echo the reason >&2; exit 1'":        "the reason",
		"sh -c 'read request; echo hello; sleep 60'": "hello",
	} {
		flags := runFlags{nodes: "embedded", out: t.TempDir(), Options: suite.Options{Scenario: "gc-pause", Resource: "memory", Locks: []string{"mine=" + command}}}
		err := runSuite(testenv.Bounded(t), io.Discard, flags)
		if !errors.Is(err, external.ErrProgram) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", command, err)
		}
	}
}

func TestOutputReplacesControlCharacters(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "output"))
	testenv.NoError(t, err)
	defer file.Close()
	_, err = io.WriteString(output{file: file}, progress.InPlace+"a\x1b[2J\r\n")
	testenv.NoError(t, err)
	if got, err := os.ReadFile(file.Name()); string(got) != progress.InPlace+"a\ufffd[2J\ufffd\n" {
		t.Errorf("%q, %v", got, err)
	}
}
