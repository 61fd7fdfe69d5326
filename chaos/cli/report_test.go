//go:build unix

package cli

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/report"
)

// make results begins with --matrix, so it stops before it writes a page.
func TestReportRefusesThePublishedPagesOfAShortRun(t *testing.T) {
	folder := t.TempDir()
	short := filepath.Join(folder, resultsFile)
	require.NoError(t, report.Results{Meta: report.Meta{Short: true}, Cells: []report.Cell{heldCell}}.Save(short))

	for _, args := range [][]string{{"report", short}, {"report", short, "--matrix"}, {"report", short, "--claims"}} {
		assert.Regexp(t, "from a short run.* make .*chaos ALL=1$", errorOf(t, args...), "%q", args)
	}
	assertExit(t, asExpected, "report", short, "--tables")
	assertExit(t, asExpected, "report", short, "--html", filepath.Join(folder, pageFile))

	t.Chdir(folder) // outside a checkout
	assert.Regexp(t, " run --all$", errorOf(t, "report", short))
}
