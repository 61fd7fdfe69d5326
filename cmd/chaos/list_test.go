//go:build unix

package main

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestReportTakesClaimsAboutOtherSystemsFromTheComparison(t *testing.T) {
	folder := t.TempDir()
	for _, step := range []struct{ folder, scheme, want string }{{"", "redlock", "2 of 3"}, {comparisonFolder, "etcd", "1 of 3"}} {
		cell := report.Cell{World: report.Live, Fault: "gc-pause", Scheme: step.scheme, Guard: chaos.NoGuard, Verdict: chaos.Breaks, Corruptions: 1}
		testenv.NoError(t, report.Results{Cells: []report.Cell{cell}}.Save(filepath.Join(folder, step.folder, resultsFile)))
		var page bytes.Buffer
		cmd := reportCommand()
		cmd.SetOut(&page)
		cmd.SetArgs([]string{"--claims", filepath.Join(folder, resultsFile)})
		testenv.NoError(t, cmd.Execute())
		if want := "not just Redlock.<br>\n**Result: not tried.** Runs that are missing or inconclusive: " + step.want; !strings.Contains(page.String(), want) {
			t.Errorf("want %q:\n%s", want, &page)
		}
	}
}
