//go:build long && unix

package cli

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// A run with --all starts with the scenarios of its summary table. It prints that table, and writes an interim
// HTML page for the user to read while the other scenarios run.
func TestRunShowsTheTableFirstAndKeepsItAfterAnInterrupt(t *testing.T) {
	out := t.TempDir()
	earlier := []string{
		resultsFile, pageFile, filepath.Join(partialFolder, resultsFile), filepath.Join(partialFolder, pageFile),
	}
	require.NoError(t, os.Mkdir(filepath.Join(out, partialFolder), 0o755))
	for _, name := range earlier {
		require.NoError(t, os.WriteFile(filepath.Join(out, name), []byte("of an earlier run"), 0o644))
	}

	// Interrupt the run as soon as it announces its interim page, and record what the user sees at that moment.
	ctx, interrupt := context.WithCancel(testenv.Bounded(t))
	defer interrupt()
	var printed strings.Builder
	var firstScreen string
	filesAtInterrupt := map[string]string{}

	snapshotAndInterrupt := writerFunc(func(p []byte) (int, error) {
		if ctx.Err() == nil && strings.Contains(string(p), interimPageFile) {
			firstScreen = printed.String()
			for _, name := range append(earlier, interimPageFile) {
				data, err := os.ReadFile(filepath.Join(out, name))
				assert.NoError(t, err)
				filesAtInterrupt[name] = string(data)
			}
			interrupt()
		}
		return printed.Write(p)
	})

	flags := runFlags{nodes: "embedded", out: out, All: true, Schedules: 1, Jobs: 5}
	err := runSuite(ctx, snapshotAndInterrupt, flags)
	require.ErrorIs(t, err, context.Canceled)

	t.Run("earlier results are untouched during the run", func(t *testing.T) {
		for _, name := range earlier {
			assert.Contains(t, filesAtInterrupt[name], "of an earlier run", name)
		}
	})

	t.Run("the table survives, and the last lines say where", func(t *testing.T) {
		tablePage, partialPage := filepath.Join(out, interimPageFile), filepath.Join(out, partialFolder, pageFile)
		lines := strings.Split(strings.TrimSpace(printed.String()), "\n")

		assertContainsAll(t, strings.Join(lines[len(lines)-2:], "\n"), tablePage, partialPage)
		assert.Contains(t, readFile(t, tablePage), "Is an update lost?")
		assert.NotEmpty(t, readFile(t, partialPage))
	})

	t.Run("the first screen ends with the table of the saved results", func(t *testing.T) {
		kept, err := report.Load(filepath.Join(out, partialFolder, resultsFile))
		require.NoError(t, err)
		kept = kept.In(report.Live)
		kept.Meta.Partial = "" // only complete results are printed as the summary table
		var table strings.Builder
		require.NoError(t, kept.Terminal(&table))

		assert.True(t, strings.HasSuffix(firstScreen, table.String()),
			"first screen:\n%s\ntable:\n%s", firstScreen, &table)
		assert.NotContains(t, firstScreen, "not run")
		assert.Contains(t, firstScreen, "Kleppmann's pause")
	})

	t.Run("the clock jump and the command for a row precede the table", func(t *testing.T) {
		_, afterRuns, _ := strings.Cut(firstScreen, "step 1 of 4")
		aboveTable, _, _ := strings.Cut(afterRuns, "Is an update lost?")

		assertContainsAll(t, aboveTable,
			"on 5 miniredis instances",
			"client 1 reaches A, B and C, and gets the lock\n",
			"master C's clock jumps by",
			"so the lock's key expires there",
			"client 2 reaches C, D and E, and gets the lock: both now hold it",
			"LOST UPDATE",
			"SCENARIO=pause-in-acquire")
	})

	t.Run("the interim page has the table but no conclusion", func(t *testing.T) {
		page := filesAtInterrupt[interimPageFile]

		assertContainsAll(t, page, "only this table was complete", "Redlock or one Redis?", "<table")
		assert.NotContains(t, page, "Who was right?")
		assert.NotContains(t, page, "reload this page")
	})
}
