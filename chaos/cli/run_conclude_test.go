//go:build unix

package cli

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/odds"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/suite"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// conclude ends a run of chaos: it prints the results, saves them, and writes the HTML report (the page). Its
// last argument is the error that stopped the run early, if any.

// onePlannedRun is the total that conclude prints if the harness stops early.
const onePlannedRun = 1

// recordOf returns the record of a partial run with these cells.
func recordOf(cells ...report.Cell) suite.Record {
	meta := report.Meta{Started: time.Now(), Partial: "it is a test"}
	return suite.Record{Meta: meta, Cells: cells}
}

// readFile returns the contents of a file that must exist.
func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(data)
}

// heldCell is a run in which the lock held, as expected.
var heldCell = report.Cell{
	World:    report.Live,
	Fault:    "gc-pause/file",
	Scheme:   "redlock/3",
	Guard:    chaos.GuardCAS,
	Runs:     1,
	Verdict:  chaos.Holds,
	Expected: chaos.Holds,
}

// Compiling the page's playground can take a minute, so the user must be able to open the page before that.
func TestConcludeNamesThePageBeforeItCompilesThePlayground(t *testing.T) {
	out, tools := t.TempDir(), t.TempDir()
	page := filepath.Join(out, partialFolder, pageFile)
	seen := filepath.Join(tools, "seen")
	output := filepath.Join(tools, "output")

	// This fake go command saves the output and the page that exist when it starts, and then fails.
	const fakeGo = "#!/bin/sh\ncat \"$OUTPUT\" \"$PAGE\" >\"$SEEN\"\nexit 1\n"
	require.NoError(t, os.WriteFile(filepath.Join(tools, "go"), []byte(fakeGo), 0o755))
	t.Setenv("PATH", tools+":"+os.Getenv("PATH"))
	t.Setenv("OUTPUT", output)
	t.Setenv("PAGE", page)
	t.Setenv("SEEN", seen)
	t.Setenv(playgroundVar, "") // enables the playground, which TestMain has turned off
	w, err := os.Create(output)
	require.NoError(t, err)
	defer w.Close()

	err = conclude(t.Context(), w, recordOf(heldCell), onePlannedRun, runFlags{out: out, All: true}, nil)

	require.NoError(t, err)
	beforeCompiling := readFile(t, seen)
	assertContainsAll(t, beforeCompiling, "You can open "+page, "Compiling its playground", "reload this page")
	assert.Contains(t, beforeCompiling, heldCell.Fault)
	assert.Contains(t, readFile(t, page), "make play") // after the build has failed
}

// The table of results must be on the last screen, below the messages about the playground. The formulas appear
// only if the user gave a number, such as --lease.
func TestConcludeEndsWithTheTableAndPrintsFormulasOnlyForNumbers(t *testing.T) {
	t.Setenv(playgroundVar, "") // enables the playground, which TestMain has turned off
	t.Setenv("PATH", "")        // the compilation begins, and fails
	other := heldCell
	other.Fault = "delayed-write"
	record := recordOf(heldCell, other)
	record.Meta.Partial = "" // only a complete run prints the table
	record.Table = new(odds.Compute(odds.Defaults()))
	var table strings.Builder
	require.NoError(t, record.Terminal(&table))
	const screenLines = 30

	tests := []struct {
		name                      string
		gaveNumbers, wantFormulas bool
	}{
		{name: "default numbers", gaveNumbers: false, wantFormulas: false},
		{name: "given numbers", gaveNumbers: true, wantFormulas: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			flags := runFlags{out: t.TempDir(), gaveNumbers: tt.gaveNumbers, All: true}
			var printed strings.Builder

			err := conclude(t.Context(), &printed, record, len(record.Cells), flags, nil)

			require.NoError(t, err)
			_, after, _ := strings.Cut(printed.String(), "Compiling its playground")
			lines := strings.Split(after, "\n")
			lastScreen := strings.Join(lines[max(len(lines)-screenLines, 0):], "\n")
			assertContainsAll(t, lastScreen,
				table.String(), "Is an update lost?", filepath.Join(flags.out, pageFile))
			assert.Contains(t, after, "make properties")
			assert.Equal(t, 1, strings.Count(printed.String(), table.String()), "copies of the table in:\n%s", &printed)

			for _, text := range []string{"FORMULAS", record.Table.Grid().Title} {
				if tt.wantFormulas {
					assert.Contains(t, printed.String(), text)
				} else {
					assert.NotContains(t, printed.String(), text)
				}
			}
		})
	}
}

func TestConcludeCompilesNoPlaygroundForOneScenario(t *testing.T) {
	t.Setenv(playgroundVar, "") // enables the playground, which TestMain has turned off
	t.Setenv("PATH", "")        // a compilation would begin, and fail
	var printed strings.Builder

	err := conclude(t.Context(), &printed, recordOf(heldCell), onePlannedRun, runFlags{out: t.TempDir()}, nil)

	require.NoError(t, err)
	assert.NotContains(t, printed.String(), "Compiling")
}

func TestConcludeEndsAShortRunWithItsReportAndWhatAllAdds(t *testing.T) {
	t.Setenv(playgroundVar, "") // enables the playground, which TestMain has turned off
	t.Setenv("PATH", "")        // a compilation would begin, and fail
	other := heldCell
	other.Fault = "delayed-write"
	record := recordOf(heldCell, other)
	record.Meta.Partial, record.Meta.Short = "", true
	var table, printed strings.Builder
	require.NoError(t, record.Terminal(&table))
	out := t.TempDir()

	err := conclude(t.Context(), &printed, record, len(record.Cells), runFlags{out: out}, nil)

	require.NoError(t, err)
	_, last, _ := strings.Cut(printed.String(), table.String())
	assert.Regexp(t, `^Results: .*report\.html\nmake .*chaos ALL=1 adds .*\n$`, last)
	assert.NotContains(t, printed.String(), "Compiling")
	saved, err := report.Load(filepath.Join(out, resultsFile))
	require.NoError(t, err)
	assert.True(t, saved.Meta.Short)
}

// Outside a checkout, the command calls this program, so the test needs no make.
func TestConcludeGivesACommandThatShowsTheEventsOfARow(t *testing.T) {
	program, err := os.Executable() // os.Args[0] may be relative to the folder that the test leaves
	require.NoError(t, err)
	defer func(original string) { os.Args[0] = original }(os.Args[0])
	os.Args[0] = program
	t.Chdir(t.TempDir())
	t.Setenv(programVar, "1")
	onlyPrograms(t, nil) // the command falls back to miniredis
	record := recordOf(heldCell)
	record.Meta.Partial = "" // only a complete run prints the table
	var printed strings.Builder
	require.NoError(t, conclude(t.Context(), &printed, record, onePlannedRun, runFlags{out: t.TempDir()}, nil))
	command := testenv.NewPage(t, "the output", printed.String()).Find(`(?m)^  (.* run --scenario .*)`)

	events, err := exec.CommandContext(testenv.Bounded(t), "/bin/sh", "-c", command).CombinedOutput()

	require.NoError(t, err, "output:\n%s", events)
	assertContainsAll(t, string(events), "[1/1] scenario pause-in-acquire, lock redlock, the lock alone (no-guard)", "resumes (SIGCONT)")
}

func TestConcludeKeepsTheLogsOfUnexpectedResultsAcrossRuns(t *testing.T) {
	// Three results need a log: an unexpected break, a run on a busy machine, and a break that the search found.
	broke := heldCell
	broke.Guard = chaos.GuardReadsWrites
	broke.Verdict = chaos.Breaks
	broke.Replay = "make chaos SCENARIO=gc-pause"

	busy := heldCell
	busy.Guard = chaos.GuardWrites
	busy.Verdict = chaos.Inconclusive
	busy.Busy = true

	searched := report.Cell{
		World:    report.Sim,
		Fault:    "no-fault",
		Scheme:   "redlock",
		Guard:    chaos.NoGuard,
		Verdict:  chaos.Breaks,
		Expected: chaos.Holds,
		Plan:     "its plan",
	}

	const plannedRuns = 3 // the search does not count
	record := recordOf(heldCell, broke, busy, searched)
	record.Meta.Commit = "its commit"
	record.Logs = map[report.Key]string{broke.Key(): "the runs that broke", busy.Key(): "the runs that stalled"}
	record.Stories = []report.Story{{Key: searched.Key(), Events: chaos.History{{Actor: "1", Kind: chaos.Asked}}}}

	tests := []struct {
		name             string
		stopErr, wantErr error
	}{
		{name: "complete", stopErr: nil, wantErr: status(unexpected)},
		{name: "interrupted", stopErr: context.Canceled, wantErr: context.Canceled},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			out := t.TempDir()
			var printed strings.Builder

			err := conclude(t.Context(), &printed, record, plannedRuns, runFlags{out: out}, tt.stopErr)
			assert.ErrorIs(t, err, tt.wantErr)

			// A later run without unexpected results uses the same folder.
			err = conclude(t.Context(), io.Discard, recordOf(heldCell), onePlannedRun, runFlags{out: out}, nil)
			require.NoError(t, err)

			logs, err := filepath.Glob(filepath.Join(out, unexpectedFolder, "*", "*"))
			require.NoError(t, err)
			require.Len(t, logs, 3)

			// Glob sorts by name: live_..._reads+writes.log, live_..._writes.log, and then the search.
			brokeLog, busyLog, searchLog := logs[0], logs[1], logs[2]
			assert.Contains(t, printed.String(), filepath.Dir(brokeLog))
			assertContainsAll(t, readFile(t, brokeLog), "the runs that broke", broke.Replay, "its commit")
			assert.Contains(t, readFile(t, busyLog), "the runs that stalled")
			assertContainsAll(t, readFile(t, searchLog), "its plan", "requests the lock")
		})
	}
}

// The interim page may be the only one with the table, even if an earlier run wrote it.
func TestConcludeDeletesTheInterimPageOnlyAfterACompleteRun(t *testing.T) {
	tests := []struct {
		name, partial string
		stopErr       error
		wantKept      bool
	}{
		{name: "complete"},
		{name: "restricted", partial: "it is a test", wantKept: true},
		{name: "interrupted", partial: "it is a test", stopErr: context.Canceled, wantKept: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			flags := runFlags{out: t.TempDir()}
			page := filepath.Join(flags.out, interimPageFile)
			require.NoError(t, os.WriteFile(page, []byte("the table"), 0o644))
			record := recordOf(heldCell)
			record.Meta.Partial = tt.partial

			err := conclude(t.Context(), io.Discard, record, onePlannedRun, flags, tt.stopErr)

			require.ErrorIs(t, err, tt.stopErr)
			if tt.wantKept {
				assert.FileExists(t, page)
			} else {
				assert.NoFileExists(t, page)
			}
		})
	}
}

// onlyPrograms gives the test a machine without Docker, whose PATH has only these shell scripts.
func onlyPrograms(t *testing.T, scripts map[string]string) {
	t.Helper()
	bin := t.TempDir()
	for name, script := range scripts {
		require.NoError(t, os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script+"\n"), 0o755))
	}
	t.Setenv("PATH", bin)
	t.Setenv(testenv.ServerVar, "")
	t.Setenv("REDLOCK_REDIS_IMAGE", "")
	t.Setenv("DOCKER_HOST", "unix://"+filepath.Join(bin, "none"))
}
