//go:build unix

package cli

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
)

// The claim that a pause is a problem for every lock, "not just Redlock", needs runs of Redlock, etcd and
// ZooKeeper. The etcd run is saved only in the comparison folder, so the number of missing runs drops to one
// only if report reads that folder too.
func TestReportTakesClaimsAboutOtherSystemsFromTheComparison(t *testing.T) {
	folder := t.TempDir()
	const missing = "not just Redlock.<br>\n**Result: not tried.** Runs that are missing or inconclusive: "

	saveBrokenRun(t, folder, "redlock")
	assert.Contains(t, reportClaims(t, folder), missing+"2 of 3")

	saveBrokenRun(t, filepath.Join(folder, comparisonFolder), "etcd")
	assert.Contains(t, reportClaims(t, folder), missing+"1 of 3")
}

// saveBrokenRun saves results in which a pause has corrupted the data under this lock.
func saveBrokenRun(t *testing.T, folder, scheme string) {
	t.Helper()
	cell := report.Cell{
		World:       report.Live,
		Fault:       "gc-pause",
		Scheme:      scheme,
		Guard:       chaos.NoGuard,
		Verdict:     chaos.Breaks,
		Corruptions: 1,
	}
	require.NoError(t, report.Results{Cells: []report.Cell{cell}}.Save(filepath.Join(folder, resultsFile)))
}

// reportClaims returns what chaos report --claims prints for the results in a folder.
func reportClaims(t *testing.T, folder string) string {
	t.Helper()
	var page bytes.Buffer
	cmd := reportCommand()
	cmd.SetOut(&page)
	cmd.SetArgs([]string{"--claims", filepath.Join(folder, resultsFile)})
	require.NoError(t, cmd.Execute())
	return page.String()
}
