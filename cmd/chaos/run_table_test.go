//go:build unix && long

package main

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/chaos/suite"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestRunShowsTheTableFirstAndKeepsItAfterAnInterrupt(t *testing.T) {
	out := t.TempDir()
	earlier := []string{resultsFile, pageFile, filepath.Join(partialFolder, resultsFile), filepath.Join(partialFolder, pageFile)}
	testenv.NoError(t, os.Mkdir(filepath.Join(out, partialFolder), 0o755))
	for _, name := range earlier {
		testenv.NoError(t, os.WriteFile(filepath.Join(out, name), []byte("of an earlier run"), 0o644))
	}
	ctx, interrupt := context.WithCancel(testenv.Bounded(t))
	defer interrupt()
	var printed strings.Builder
	var firstScreen, page string
	w := writerFunc(func(p []byte) (int, error) {
		if strings.Contains(string(p), interimPageFile) {
			firstScreen, page = printed.String(), readFile(t, filepath.Join(out, interimPageFile))
			for _, name := range earlier {
				assertContainsAll(t, readFile(t, filepath.Join(out, name)), "of an earlier run")
			}
			interrupt()
		}
		return printed.Write(p)
	})
	err := runSuite(ctx, w, runFlags{nodes: "embedded", out: out, Options: suite.Options{Schedules: 1, Jobs: 5}})
	testenv.ErrorIs(t, err, context.Canceled)

	_, err = os.Stat(filepath.Join(out, interimPageFile))
	testenv.ErrorIs(t, err, fs.ErrNotExist)
	partialPage := filepath.Join(out, partialFolder, pageFile)
	if !strings.HasSuffix(printed.String(), partialPage+"\n") || readFile(t, partialPage) == "" {
		t.Errorf("the output does not end with the report that remains:\n%s", &printed)
	}
	kept, err := report.Load(filepath.Join(out, partialFolder, resultsFile))
	testenv.NoError(t, err)
	kept = kept.In(report.Live)
	kept.Meta.Partial = ""
	var table strings.Builder
	testenv.NoError(t, kept.Terminal(&table))
	if !strings.HasSuffix(firstScreen, table.String()) || strings.Contains(firstScreen, "not run") {
		t.Errorf("the first screen is\n%s\nand the results have\n%s", firstScreen, &table)
	}
	assertContainsAll(t, firstScreen, "Kleppmann's pause")
	assertContainsAll(t, page, "The run is still in progress", "Redlock or one Redis?", "<table")
	for _, text := range []string{"Who was right?", "reload this page"} {
		if strings.Contains(page, text) {
			t.Errorf("the first page says %q", text)
		}
	}
}
