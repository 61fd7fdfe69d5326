//go:build long && unix

package report

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

const (
	readmeTop    = "# Title\n\n<!-- make results writes the table -->\n"
	readmeBottom = "<!-- end of the table -->\n\n## Next\n"
)

// makeResults runs internal/scripts/results on r in a temporary folder, with the given shell commands in place
// of the properties. It returns a function that reads a page from that folder.
func makeResults(t *testing.T, r Results, properties string) (read func(page string) string, err error) {
	t.Helper()
	folder := t.TempDir()
	files := map[string]string{
		// These stand in for the programs and results that the command needs.
		"internal/scripts/properties": "#!/bin/sh\n" + properties,
		"out/chaos":                   "#!/bin/sh\ncat out/report.md",
		"out/report.md":               render(t, r.Markdown),
		"out/timeline-fencing.svg":    "the twin",
		"out/comparison/results.json": `[{"scheme": "etcd"}, {"scheme": "zookeeper"}]`,

		// The command rewrites these pages.
		"docs/results/properties.md": "old",
		"RESULTS.md":                 "old",
		"README.md":                  readmeTop + "old\n" + readmeBottom,
	}
	for name, text := range files {
		path := filepath.Join(folder, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o755))
	}

	const source = "../../../internal/scripts/results"
	testenv.DependsOnPackages(t, ".", source)
	program := filepath.Join(folder, "results")
	out, err := exec.Command("go", "build", "-buildvcs=false", "-o", program, source).CombinedOutput()
	require.NoError(t, err, "go build:\n%s", out)

	cmd := exec.CommandContext(t.Context(), program)
	cmd.Dir = folder
	cmd.Env = append(cmd.Environ(), "OUT=out")
	cmd.Stderr = t.Output()
	read = func(page string) string { return testenv.ReadPage(t, filepath.Join(folder, page)).Text }
	return read, cmd.Run()
}

// passingProperties writes a summary to the file that its second argument names, and prints the
// full output.
const passingProperties = `echo "| the table |" >"$2"; echo "every story"; echo PASS; echo "the retries"`

func TestMakeResultsCopiesTheWholeOverviewIntoTheREADME(t *testing.T) {
	// A run without our own locks supports no conclusion, so its overview starts differently.
	withoutConclusion := overviewRun()
	for i := range withoutConclusion.Cells {
		withoutConclusion.Cells[i].Scheme = plainLock
	}

	tests := []struct {
		name string
		run  Results
	}{
		{name: "with a conclusion", run: overviewRun()},
		{name: "without a conclusion", run: withoutConclusion},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			read, err := makeResults(t, tt.run, passingProperties)
			require.NoError(t, err)

			want := readmeTop + "\n" + tt.run.overviewMarkdown() + "\n" + readmeBottom
			assert.Equal(t, want, read("README.md"))
			assert.Equal(t, "the twin", read("docs/results/timeline-fencing.svg"))
		})
	}
}

func TestMakeResultsPutsTheFullPropertyOutputOnItsOwnPage(t *testing.T) {
	read, err := makeResults(t, overviewRun(), passingProperties)
	require.NoError(t, err)

	assert.Contains(t, read("docs/results/properties.md"), "\n    every story\n    the retries\n")
	assertContainsAll(t, read("RESULTS.md"), "\n\n| the table |\n\n", "(docs/results/properties.md)")
	assert.NotContains(t, read("RESULTS.md"), "every story")
}

func TestMakeResultsKeepsThePagesIfAPropertyFails(t *testing.T) {
	read, err := makeResults(t, overviewRun(), "echo VIOLATED; exit 1")

	assert.Error(t, err)
	assert.Equal(t, "old", read("RESULTS.md"))
	assert.Equal(t, "old", read("docs/results/properties.md"))
}
