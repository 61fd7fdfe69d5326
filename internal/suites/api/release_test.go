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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

const root = "../../.."

func TestPackagesKeepTheAPIOfTheLastRelease(t *testing.T) {
	release, commit := lastRelease(t)
	oldRoot := checkOut(t, commit)
	dependencies, err := listDependencies(importableModules(t)...)
	require.NoError(t, err)

	found, err := findBreaks(oldRoot, root, dependencies)

	require.NoError(t, err)
	assert.Empty(t, strings.Join(found, "\n"), "these changes break programs that use release %s", release)
}

// importableModules returns the folders of all modules that are not internal. It skips the test if
// their dependencies have not been downloaded.
func importableModules(t *testing.T) []string {
	nested, err := exec.Command(root + "/internal/scripts/modules").Output()
	require.NoError(t, err)

	modules := []string{root}
	for folder := range strings.FieldsSeq(string(nested)) {
		if !isInternal(folder) {
			modules = append(modules, filepath.Join(root, folder))
		}
	}
	for _, module := range modules {
		testenv.Modules(t, module, "./...")
	}
	return modules
}

// lastRelease returns the newest release that the compatibility suite knows.
func lastRelease(t *testing.T) (name, commit string) {
	files, _ := filepath.Glob(root + "/internal/suites/compat/testdata/*/commit")
	require.NotEmpty(t, files, "releases in internal/suites/compat/testdata")

	// Each folder is named after its release. With the prefix "go", go/version sorts 0.10 after 0.9.
	nameOf := func(file string) string { return filepath.Base(filepath.Dir(file)) }
	last := slices.MaxFunc(files, func(a, b string) int { return version.Compare("go"+nameOf(a), "go"+nameOf(b)) })
	data, err := os.ReadFile(last)
	require.NoError(t, err)
	return nameOf(last), strings.TrimSpace(string(data))
}

// checkOut returns a folder with the files of a commit.
func checkOut(t *testing.T, commit string) string {
	if err := exec.Command("git", "cat-file", "-e", commit).Run(); err != nil {
		testenv.Missing(t, fmt.Sprintf("the test needs git and a history with commit %s: %v", commit, err))
	}

	dir := t.TempDir()
	archive := filepath.Join(dir, "source.tar")
	commands := [][]string{
		{"git", "-C", root, "archive", "-o", archive, commit},
		{"tar", "-C", dir, "-xf", archive},
	}
	for _, command := range commands {
		out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
		require.NoError(t, err, "%s:\n%s", command, out)
	}
	return dir
}
