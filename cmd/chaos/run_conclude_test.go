//go:build unix

package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/odds"
	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/chaos/suite"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func recordOf(cells ...report.Cell) suite.Record {
	return suite.Record{Results: report.Results{Meta: report.Meta{Started: time.Now(), Partial: "it is a test"}, Cells: cells}}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	testenv.NoError(t, err)
	return string(data)
}

var heldCell = report.Cell{World: report.Live, Fault: "gc-pause/file", Scheme: "redlock/3", Guard: chaos.GuardCAS, Runs: 1, Verdict: chaos.Holds, Expected: chaos.Holds}

func TestConcludeNamesThePageBeforeItCompilesThePlayground(t *testing.T) {
	out, tools := t.TempDir(), t.TempDir()
	page, seen, output := filepath.Join(out, partialFolder, pageFile), filepath.Join(tools, "seen"), filepath.Join(tools, "output")
	// This go command notes the output and the page that exist when it starts, and then fails.
	testenv.NoError(t, os.WriteFile(filepath.Join(tools, "go"), []byte("#!/bin/sh\ncat \"$OUTPUT\" \"$PAGE\" >\"$SEEN\"\nexit 1\n"), 0o755))
	for name, value := range map[string]string{
		"PATH": tools + ":" + os.Getenv("PATH"), "OUTPUT": output, "PAGE": page, "SEEN": seen, playgroundVar: "",
	} {
		t.Setenv(name, value)
	}
	w, err := os.Create(output)
	testenv.NoError(t, err)
	defer w.Close()
	testenv.NoError(t, conclude(t.Context(), w, recordOf(heldCell), 1, runFlags{out: out}, nil))

	const promise = "reload this page"
	assertContainsAll(t, readFile(t, seen), "You can open "+page, "Compiling its playground", promise, "gc-pause/file")
	assertContainsAll(t, readFile(t, page), "make play") // after the build has failed
}

func TestConcludeEndsWithTheTableAndPrintsFormulasOnlyForNumbers(t *testing.T) {
	t.Setenv(playgroundVar, "")
	t.Setenv("PATH", "") // the compilation begins, and fails
	other := heldCell
	other.Fault = "delayed-write"
	record := recordOf(heldCell, other)
	record.Meta.Partial, record.Table = "", new(odds.Compute(odds.Defaults()))
	for _, gaveNumbers := range []bool{false, true} {
		flags := runFlags{out: t.TempDir(), gaveNumbers: gaveNumbers}
		var printed strings.Builder
		testenv.NoError(t, conclude(t.Context(), &printed, record, 2, flags, nil))
		_, after, _ := strings.Cut(printed.String(), "Compiling its playground")
		lines := strings.Split(after, "\n")
		var table strings.Builder
		testenv.NoError(t, record.Terminal(&table))
		assertContainsAll(t, strings.Join(lines[max(len(lines)-30, 0):], "\n"), table.String(), "Is an update lost?", "make properties", filepath.Join(flags.out, pageFile))
		if n := strings.Count(printed.String(), table.String()); n != 1 {
			t.Errorf("the end has the table %d times:\n%s", n, &printed)
		}
		for _, text := range []string{"FORMULAS", record.Table.Grid().Title} {
			if strings.Contains(printed.String(), text) != gaveNumbers {
				t.Errorf("with numbers: %v, %q in:\n%s", gaveNumbers, text, &printed)
			}
		}
	}
}

func TestConcludeKeepsTheLogsOfUnexpectedResultsAcrossRuns(t *testing.T) {
	broke, busy := heldCell, heldCell
	broke.Guard, broke.Verdict, broke.Replay = chaos.GuardReadsWrites, chaos.Breaks, "make chaos SCENARIO=gc-pause"
	busy.Guard, busy.Verdict, busy.Busy = chaos.GuardWrites, chaos.Inconclusive, true
	searched := report.Cell{World: report.Sim, Fault: "none", Scheme: "redlock", Guard: chaos.NoGuard, Verdict: chaos.Breaks, Expected: chaos.Holds, Plan: "its plan"}
	record := recordOf(heldCell, broke, busy, searched)
	record.Meta.Commit = "its commit"
	record.Logs = map[report.Key]string{broke.Key(): "the plays that broke", busy.Key(): "the plays that stalled"}
	record.Stories = []report.Story{{Key: searched.Key(), Events: chaos.History{{Actor: "1", Kind: chaos.Asked}}}}

	for name, stopped := range map[string]error{"complete": nil, "interrupted": context.Canceled} {
		t.Run(name, func(t *testing.T) {
			out := t.TempDir()
			var printed strings.Builder
			if err := conclude(t.Context(), &printed, record, 3, runFlags{out: out}, stopped); stopped == nil && !errors.Is(err, status(unexpected)) {
				t.Errorf("the error is %v", err)
			}
			testenv.NoError(t, conclude(t.Context(), io.Discard, recordOf(heldCell), 1, runFlags{out: out}, nil))

			logs, err := filepath.Glob(filepath.Join(out, unexpectedFolder, "*", "*"))
			if err != nil || len(logs) != 3 {
				t.Fatalf("the logs are %q, %v", logs, err)
			}
			assertContainsAll(t, printed.String(), filepath.Dir(logs[0]))
			assertContainsAll(t, readFile(t, logs[0]), "the plays that broke", broke.Replay, "its commit")
			assertContainsAll(t, readFile(t, logs[1]), "the plays that stalled")
			assertContainsAll(t, readFile(t, logs[2]), "its plan", "requests the lock")
		})
	}
}
