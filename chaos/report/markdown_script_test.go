//go:build unix

package report

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

const (
	readmeTop    = "# Title\n\n<!-- make results writes the table -->\n"
	readmeBottom = "<!-- end of the table -->\n\n## Next\n"
)

// makeResults runs .ci/results on r in a temporary folder, with the given shell commands in place
// of the properties. It returns a function that reads a page from that folder.
func makeResults(t *testing.T, r Results, properties string) (read func(page string) string, err error) {
	t.Helper()
	folder := t.TempDir()
	for name, text := range map[string]string{
		".ci/properties":              "#!/bin/sh\n" + properties,
		"out/chaos":                   "#!/bin/sh\ncat out/report.md",
		"out/report.md":               render(t, r.Markdown),
		"out/comparison/results.json": `[{"scheme": "etcd"}, {"scheme": "zookeeper"}]`,
		"docs/results/properties.md":  "old",
		"RESULTS.md":                  "old",
		"README.md":                   readmeTop + "old\n" + readmeBottom,
	} {
		path := filepath.Join(folder, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o755))
		must(t, os.WriteFile(path, []byte(text), 0o755))
	}
	script, err := os.ReadFile("../../.ci/results")
	must(t, err)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", string(script))
	cmd.Dir = folder
	cmd.Env = append(cmd.Environ(), "OUT=out")
	cmd.Stderr = t.Output()
	read = func(page string) string { return testenv.ReadPage(t, filepath.Join(folder, page)).Text }
	return read, cmd.Run()
}

const passingProperties = `echo "| the table |" >"$2"; echo "every story"; echo PASS`

func TestMakeResultsCopiesTheWholeOverviewIntoTheREADME(t *testing.T) {
	withoutConclusion := overviewRun()
	for i := range withoutConclusion.Cells {
		withoutConclusion.Cells[i].Scheme = plainLock
	}

	for _, r := range []Results{overviewRun(), withoutConclusion} {
		read, err := makeResults(t, r, passingProperties)
		must(t, err)

		want := readmeTop + "\n" + r.overviewMarkdown() + "\n" + readmeBottom
		if got := read("README.md"); got != want {
			t.Errorf("got:\n%s\nwant:\n%s", got, want)
		}
	}
}

func TestMakeResultsPutsTheFullOutputOfThePropertiesOnItsOwnPage(t *testing.T) {
	read, err := makeResults(t, overviewRun(), passingProperties)
	must(t, err)

	assertContainsAll(t, read("docs/results/properties.md"), "\n    every story\n")
	assertContainsAll(t, read("RESULTS.md"), "\n\n| the table |\n\n", "(docs/results/properties.md)")
	if got := read("RESULTS.md"); strings.Contains(got, "every story") {
		t.Errorf("RESULTS.md has the full output, want only the summary:\n%s", got)
	}
}

func TestMakeResultsKeepsThePagesIfAPropertyFails(t *testing.T) {
	read, err := makeResults(t, overviewRun(), "echo VIOLATED; exit 1")

	if err == nil {
		t.Error("the script succeeded, want an error")
	}
	for _, page := range []string{"RESULTS.md", "docs/results/properties.md"} {
		if got := read(page); got != "old" {
			t.Errorf("%s: got %q, want it unchanged", page, got)
		}
	}
}
