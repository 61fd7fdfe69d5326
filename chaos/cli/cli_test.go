//go:build unix

package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/external"
	"github.com/quorumlock/quorumlock/chaos/internal/external/testlock"
	"github.com/quorumlock/quorumlock/chaos/internal/live/agent"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/suite"
	"github.com/quorumlock/quorumlock/chaos/internal/suite/progress"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// A cell is the result for one combination of a fault, a lock (scheme) and a guard, and its story is the saved
// list of events. A plan is a line of text from which replay repeats a simulated run. The exit statuses 0 to 3
// are named asExpected, unexpected, inconclusive and failed.

// TestMain lets this binary also act as a lock program, as a client process, and as chaos itself.
func TestMain(m *testing.M) {
	logging.Disable()
	testlock.RunIfAsked()
	agent.RunClientIfChild()
	if os.Getenv(programVar) != "" {
		Main()
	}

	os.Setenv(playgroundVar, "0") // skip the playground; package report tests its build
	os.Exit(m.Run())
}

func TestRunReturnsStatusThreeForWrongArguments(t *testing.T) {
	t.Chdir(t.TempDir()) // some commands create the default folder for results before they fail
	emptyFile := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(emptyFile, nil, 0o644))

	tests := []struct {
		name string
		args []string
	}{
		{name: "unknown scenario", args: []string{"run", "--scenario", "no-such-thing"}},
		{name: "unknown scheme", args: []string{"run", "--scheme", "no-such-thing"}},
		{name: "unknown guard", args: []string{"run", "--guard", "no-such-thing"}},
		{name: "unknown kind of masters", args: []string{"run", "--nodes", "no-such-thing"}},
		{
			name: "scenario does not apply to the scheme",
			args: []string{"run", "--scenario", "same-lock-two-grants", "--scheme", "single"},
		},
		{name: "output folder is a file", args: []string{"run", "--out", emptyFile}},
		{name: "unknown flag", args: []string{"run", "--no-such-flag"}},
		{name: "extra argument", args: []string{"run", "argument"}},
		{name: "empty file", args: []string{"report", emptyFile}},
		{name: "missing file", args: []string{"report", emptyFile + "-that-is-not-there"}},
		{name: "no schedules", args: []string{"search", "--schedules", "0"}},
		{name: "shard out of range", args: []string{"search", "--shard", "2/2"}},
		{name: "malformed shard", args: []string{"search", "--shard", "x"}},
		{name: "unknown fault", args: []string{"search", "--fault", "no-such-thing"}},
		{name: "malformed plan", args: []string{"replay", "no such plan"}},
		{name: "malformed plan", args: []string{"play", "no such plan"}},
		{name: "no arguments", args: []string{"replay"}},
		{name: "only a scheme", args: []string{"replay", "--scheme", "redlock"}},
		{
			name: "empty results file",
			args: []string{"replay", "--scheme", "redlock", "--fault", "no-fault", "--guard", "reads+writes", "--from", emptyFile},
		},
		{
			name: "both flags and a plan",
			args: []string{"replay", "--scheme", "redlock", "redlock client-pause no-guard counter 2x1 4 1@7:pause,913ms"},
		},
		{name: "unknown workload", args: []string{"search", "--workload", "no-such-thing"}},
		{name: "unknown guard", args: []string{"soak", "--guard", "no-such-thing"}},
		{name: "only one master", args: []string{"soak", "--scheme", "single"}},
		{name: "too short", args: []string{"soak", "--minutes", "0.01"}},
		{name: "only one client", args: []string{"soak", "--clients", "1"}},
		{name: "unknown kind of masters", args: []string{"soak", "--nodes", "no-such-thing"}},
		{name: "no files", args: []string{"merge"}},
		{name: "unknown command", args: []string{"no-such-command"}},
	}
	for _, tt := range tests {
		t.Run(tt.args[0]+"/"+tt.name, func(t *testing.T) {
			assertExit(t, failed, tt.args...)
		})
	}
}

func TestSearchKeepsOldResultsAfterWrongArguments(t *testing.T) {
	out := filepath.Join(t.TempDir(), "search.json")
	require.NoError(t, os.WriteFile(storiesPath(out), []byte("found"), 0o644))

	run([]string{"search", "--shard", "2/2", "--out", out}) // the only valid shards are 0/2 and 1/2

	assert.Equal(t, "found", readFile(t, storiesPath(out)))
}

func TestReplayExampleChoosesABreakAndPrefersRedlock(t *testing.T) {
	cell := func(scheme string, verdict chaos.Outcome) report.Cell {
		return report.Cell{Scheme: scheme, Verdict: verdict, Replay: "the story of " + scheme}
	}

	tests := []struct {
		name  string
		cells []report.Cell
		want  string
	}{
		{
			name:  "nothing breaks",
			cells: []report.Cell{cell("single", chaos.Holds), cell("redlock", chaos.Holds)},
			want:  "",
		},
		{
			name: "first break",
			cells: []report.Cell{
				cell("no-lock", chaos.Holds), cell("single", chaos.Breaks), cell("setnx", chaos.Breaks),
			},
			want: "the story of single",
		},
		{
			name:  "redlock is preferred",
			cells: []report.Cell{cell("single", chaos.Breaks), cell("redlock", chaos.Breaks)},
			want:  "the story of redlock",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, replayExample(tt.cells))
		})
	}
}

func TestHelpAndListSucceed(t *testing.T) {
	for _, args := range [][]string{{"--help"}, {"run", "--help"}, {"soak", "--help"}, {"list"}} {
		t.Run(strings.Join(args, " "), func(t *testing.T) {
			assertExit(t, asExpected, args...)
		})
	}
}

// Without a guard, a paused client is expected to lose an update. The search finds such a run, and saves its
// plan.
func TestReplayPrintsARunFromItsPlanOrResults(t *testing.T) {
	out := filepath.Join(t.TempDir(), "search.json")
	cellFlags := []string{"--scheme", "redlock", "--fault", "client-pause", "--guard", "no-guard"}
	assertExit(t, asExpected, slices.Concat([]string{"search", "--schedules", "300", "--out", out}, cellFlags)...)

	results, err := report.Load(out)
	require.NoError(t, err)

	fromPlan := replay(t, results.Cells[0].Plan)
	fromResults := replay(t, slices.Concat([]string{"--from", out}, cellFlags)...)

	assertContainsAll(t, fromPlan, "  1 ", "lost update", "=> breaks", "not linearizable")
	assert.Equal(t, fromPlan, fromResults)

	stories, err := storiesOf(out)
	require.NoError(t, err)
	require.Len(t, stories, 1)
	assert.Equal(t, results.Cells[0].Key(), stories[0].Key)
}

func TestReplayPrintsTheScheduleOfASeed(t *testing.T) {
	cellFlags := []string{"--scheme", "redlock", "--fault", "client-pause", "--guard", "no-guard", "--seed", "7"}

	first, second := replay(t, cellFlags...), replay(t, cellFlags...)

	assert.Contains(t, first, "acquires the lock")
	assert.Equal(t, first, second)
}

// A run of only one scenario is partial, so its files go to a subfolder.
func TestRunPrintsEventsAndWritesResults(t *testing.T) {
	out := t.TempDir()
	file := func(name string) string { return filepath.Join(out, partialFolder, name) }
	completeResults := filepath.Join(out, "results.json")
	require.NoError(t, os.WriteFile(completeResults, []byte("of a complete run"), 0o644))
	options := suite.Options{Scenario: "gc-pause", Scheme: "redlock", Guard: "no-guard", Resource: "memory"}

	printed, results := mustRunSuite(t, runFlags{nodes: "embedded", out: out, Options: options})

	require.Len(t, results.Cells, 1, printed)
	cell := results.Cells[0]

	t.Run("the output explains the break", func(t *testing.T) {
		assertContainsAll(t, printed, "Kleppmann", "is paused (SIGSTOP)", "lost update", "breaks, as expected",
			"With the lock alone, redlock BROKE", "Not tried: fencing", "WARNING")
	})

	t.Run("the results record the break", func(t *testing.T) {
		assert.Equal(t, chaos.Breaks, cell.Verdict, "cell: %+v", cell)
		assert.Equal(t, 1, cell.Reached, "cell: %+v", cell)
		assert.Contains(t, cell.Replay, "SCENARIO=gc-pause SCHEME=redlock GUARD=no-guard")
	})

	t.Run("the events are saved", func(t *testing.T) {
		stories, err := report.LoadStories(file("results-stories.json"))

		require.NoError(t, err)
		require.Len(t, stories, 1)
		assert.Equal(t, cell.Key(), stories[0].Key)
		assert.NotEmpty(t, stories[0].Faults())
		assert.Contains(t, readFile(t, file("report.html")), "lost update")
	})

	t.Run("a partial run does not replace a complete one", func(t *testing.T) {
		assert.Contains(t, readFile(t, completeResults), "of a complete run")
		assertExit(t, failed, "report", file("results.json"))
	})

	t.Run("report writes the same page", func(t *testing.T) {
		assertExit(t, asExpected, "report", file("results.json"), "--html", file("again.html"))
		assert.Equal(t, readFile(t, file("report.html")), readFile(t, file("again.html")))
	})

	t.Run("report writes only the counts without the stories file", func(t *testing.T) {
		resultsOnly := filepath.Join(t.TempDir(), "results.json")
		require.NoError(t, os.WriteFile(resultsOnly, []byte(readFile(t, file("results.json"))), 0o644))

		assertExit(t, asExpected, "report", resultsOnly, "--html", file("counts.html"))
		assert.Contains(t, readFile(t, file("counts.html")), "SCENARIO=gc-pause")
	})
}

func TestInterruptedRunKeepsItsResults(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	var printed bytes.Buffer

	interruptAtSecondRun := writerFunc(func(p []byte) (int, error) {
		if bytes.Contains(p, []byte("[2/")) { // the heading of the second run
			interrupt()
		}
		return printed.Write(p)
	})

	out := t.TempDir()
	options := suite.Options{Scenario: "gc-pause", Scheme: "redlock", Resource: "memory"}

	err := runSuite(ctx, interruptAtSecondRun, runFlags{nodes: "embedded", out: out, Options: options})

	assert.ErrorIs(t, err, context.Canceled)
	assert.NotErrorAs(t, err, new(status), "an interrupt is not a verdict on the lock")

	results, err := report.Load(filepath.Join(out, partialFolder, "results.json"))
	require.NoError(t, err)
	assert.NotEmpty(t, results.Cells)

	// One run was planned for each of the four guards. The number of finished runs varies, because later runs can
	// overtake a first run that stalls.
	assert.Contains(t, printed.String(), fmt.Sprintf("the harness stopped after %d of 4 combinations", len(results.Cells)))
}

func TestExitWithDescribesUnexpectedResults(t *testing.T) {
	c := report.Cell{
		Fault:    "gc-pause",
		Scheme:   "redlock",
		Guard:    chaos.GuardReadsWrites,
		Overlaps: 1,
		Verdict:  chaos.Breaks,
		Expected: chaos.Holds,
		Replay:   "make chaos",
	}
	var printed bytes.Buffer

	err := exitWith(&printed, report.Results{Cells: []report.Cell{c}})

	assert.ErrorIs(t, err, status(unexpected))
	assert.Contains(t, printed.String(), "two clients held the lock at once")
}

func TestRunNamesTheErrorOfALockProgram(t *testing.T) {
	tests := []struct {
		name, command, want string
	}{
		{name: "missing program", command: "no-such-program", want: "no-such-program"},
		{name: "program exits", command: "sh -c 'echo the reason >&2; exit 1'", want: "the reason"},
		{name: "invalid reply", command: "sh -c 'read request; echo hello; sleep 60'", want: "hello"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			options := suite.Options{Scenario: "gc-pause", Resource: "memory", Locks: []string{"mine=" + tt.command}}
			flags := runFlags{nodes: "embedded", out: t.TempDir(), Options: options}

			err := runSuite(testenv.Bounded(t), io.Discard, flags)

			assert.ErrorIs(t, err, external.ErrProgram)
			assert.ErrorContains(t, err, tt.want)
		})
	}
}

// Escape sequences such as ESC [2J, which clears the screen, must not reach the terminal. Only the prefix that
// redraws the progress line is kept.
func TestOutputReplacesControlCharacters(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "output"))
	require.NoError(t, err)
	defer file.Close()

	_, err = io.WriteString(output{file: file}, progress.InPlace+"a\x1b[2J\r\n")

	require.NoError(t, err)
	assert.Equal(t, progress.InPlace+"a\ufffd[2J\ufffd\n", readFile(t, file.Name()))
}

// replay runs chaos replay, which must succeed, and returns its output.
func replay(t *testing.T, args ...string) string {
	t.Helper()
	var printed bytes.Buffer
	cmd := replayCommand()
	cmd.SetArgs(args)
	cmd.SetOut(&printed)
	require.NoError(t, cmd.Execute(), "replay %v", args)
	return printed.String()
}

// mustRunSuite runs part of the suite, which must succeed, and returns its output and its results.
func mustRunSuite(t *testing.T, flags runFlags) (string, report.Results) {
	t.Helper()
	var printed strings.Builder
	err := runSuite(testenv.Bounded(t), &printed, flags)
	require.NoError(t, err, "output:\n%s", &printed)

	results, err := report.Load(filepath.Join(flags.out, partialFolder, "results.json"))
	require.NoError(t, err)
	return printed.String(), results
}

// assertExit runs chaos in this process, and checks its exit status.
func assertExit(t *testing.T, want int, args ...string) {
	t.Helper()
	assert.Equal(t, want, run(args), "exit status of chaos %q", args)
}

// assertContainsAll checks that text contains each part.
func assertContainsAll(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		assert.Contains(t, text, part)
	}
}

// writerFunc adapts a function to io.Writer.
type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }
