// Package golden compares reports against the files in testdata/golden, so that reviewers can see
// how a change affects the output.
package golden

import (
	"errors"
	"flag"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

var update = flag.Bool("update", false, "rewrite the golden files in testdata")

// Updating reports whether the tests were started with -update.
func Updating() bool { return *update }

// Match compares a package's complete set of reports against its golden files. The map keys have
// the form "example/report". With -update, Match rewrites the files instead and deletes any that
// have no corresponding report.
func Match(t *testing.T, reports map[string]string) {
	t.Helper()
	stale, err := filepath.Glob("testdata/golden/*/*")
	testenv.NoError(t, err)
	for _, name := range slices.Sorted(maps.Keys(reports)) {
		path := filepath.Join("testdata", "golden", name+".golden")
		stale = slices.DeleteFunc(stale, func(other string) bool { return other == path })
		matchFile(t, path, reports[name])
	}
	for _, path := range stale {
		if *update {
			testenv.NoError(t, os.Remove(path))
		} else {
			t.Errorf("no example writes %s", path)
		}
	}
	if t.Failed() {
		t.Log("If you meant to change a report, run go test -run Golden -update in this package, and read the changes with git diff.")
	}
}

// matchFile reports the first line at which text differs from the file at path. With -update, it
// rewrites the file instead.
func matchFile(t *testing.T, path, text string) {
	t.Helper()
	if *update {
		testenv.NoError(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)))
		return
	}
	golden, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s is missing", path)
		return
	}
	testenv.NoError(t, err)
	const end = "(the end)"
	got := append(strings.SplitAfter(text, "\n"), end)
	want := append(strings.SplitAfter(string(golden), "\n"), end)
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			t.Errorf("%s:%d:\nthe file has   %q\nthe report has %q", path, i+1, want[i], got[i])
			return
		}
	}
}
