package api

import (
	"fmt"
	"go/version"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

const root = "../../.."

var must = testenv.NoError

func TestPackagesKeepTheAPIOfTheLastRelease(t *testing.T) {
	release, commit := lastRelease(t)
	source := checkOut(t, commit)

	nested, err := exec.Command(root + "/.ci/modules").Output()
	must(t, err)
	modules := []string{root}
	for folder := range strings.FieldsSeq(string(nested)) {
		if !isInternal(folder) {
			modules = append(modules, filepath.Join(root, folder))
		}
	}
	for _, module := range modules {
		testenv.Modules(t, module, "./...")
	}
	dependencies, err := listDependencies(modules...)
	must(t, err)

	found, err := findBreaks(source, root, dependencies)
	must(t, err)
	if len(found) > 0 {
		t.Errorf("these changes break programs that use release %s:\n%s", release, strings.Join(found, "\n"))
	}
}

func lastRelease(t *testing.T) (name, commit string) {
	files, _ := filepath.Glob(root + "/internal/suites/compat/testdata/*/commit")
	if len(files) == 0 {
		t.Fatal("internal/suites/compat/testdata has no release")
	}
	nameOf := func(file string) string { return filepath.Base(filepath.Dir(file)) }
	last := slices.MaxFunc(files, func(a, b string) int { return version.Compare("go"+nameOf(a), "go"+nameOf(b)) })
	data, err := os.ReadFile(last)
	must(t, err)
	return nameOf(last), strings.TrimSpace(string(data))
}

// checkOut returns a folder with the files of a commit.
func checkOut(t *testing.T, commit string) string {
	if err := exec.Command("git", "cat-file", "-e", commit).Run(); err != nil {
		testenv.Missing(t, fmt.Sprintf("the test needs git and a history with commit %s: %v", commit, err))
	}
	dir := t.TempDir()
	archive := filepath.Join(dir, "source.tar")
	for _, command := range [][]string{{"git", "-C", root, "archive", "-o", archive, commit}, {"tar", "-C", dir, "-xf", archive}} {
		if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	return dir
}
