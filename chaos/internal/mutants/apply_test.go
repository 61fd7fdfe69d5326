package mutants_test

import (
	"go/build"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/yuin/gopher-lua/parse"

	"github.com/quorumlock/quorumlock/chaos/internal/mutants"
)

// These tests compile no mutant, so they have no build tag, and make test names each mutant that a
// change to the source has broken.

// root is the repository's root folder.
const root = "../../.."

func TestGoMutantsApplyToTheSource(t *testing.T) {
	_, err := mutants.ApplySwitched(root, mutants.ForGo()...)
	require.NoError(t, err)

	seen := map[string]bool{}
	tests := testIndex{}
	for _, m := range mutants.ForGo() {
		assert.False(t, seen[m.Name], "two mutants are named %s", m.Name)
		seen[m.Name] = true
		tests.folderOf(t, m)
	}
}

func TestMutantsForJudgesApplyToTheSource(t *testing.T) {
	assert.NotEmpty(t, overlayForJudges(t))
}

func TestLuaMutantsApplyToTheScripts(t *testing.T) {
	all, err := mutants.ForLua(root)
	require.NoError(t, err)
	require.NotEmpty(t, all)

	seen := map[string]bool{}
	tests := testIndex{}
	for _, m := range all {
		assert.False(t, seen[m.Name], "two mutants are named %s", m.Name)
		seen[m.Name] = true
		_, err := parse.Parse(strings.NewReader(m.Mutated), m.Name)
		require.NoError(t, err, "a mutant must be valid Lua")

		dir := m.Package.Dir
		if tests[dir] == nil {
			_, err := m.Package.Overlay(root)
			require.NoError(t, err)
		}
		assert.True(t, tests.has(t, dir, m.Test), "%s: %s has no quick test %s", m.Name, dir, m.Test)
	}
}

// A testIndex caches the names of each folder's quick tests.
type testIndex map[string][]string

// has reports whether dir has a quick test, or the test function of a subtest.
func (index testIndex) has(t *testing.T, dir, test string) bool {
	t.Helper()
	function, _, _ := strings.Cut(test, "/")
	if index[dir] == nil {
		index[dir] = quickTests(t, filepath.Join(root, dir))
	}
	return slices.Contains(index[dir], function)
}

// folderOf returns the folder of the quick test that m names.
func (index testIndex) folderOf(t *testing.T, m mutants.Mutant) string {
	t.Helper()
	folders := []string{m.Package, "redlock", "redlock/internal/simtest", "internal/transport", "chaos"}
	i := slices.IndexFunc(folders, func(dir string) bool { return index.has(t, dir, m.Caught) })
	require.GreaterOrEqual(t, i, 0, "%s: none of %v has a quick test %s", m.Name, folders, m.Caught)
	return folders[i]
}

var testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(`)

// quickTests returns the names of the tests in dir that need no build tag.
func quickTests(t *testing.T, dir string) (names []string) {
	t.Helper()
	pkg, err := build.ImportDir(dir, 0)
	require.NoError(t, err)
	for _, file := range slices.Concat(pkg.TestGoFiles, pkg.XTestGoFiles) {
		source, err := os.ReadFile(filepath.Join(dir, file))
		require.NoError(t, err)
		for _, match := range testFunction.FindAllSubmatch(source, -1) {
			names = append(names, string(match[1]))
		}
	}
	return names
}

// overlayForJudges returns the source with all mutants of judges.txt, each behind its switch. A
// mutant that several judges share is applied only once.
func overlayForJudges(t *testing.T) mutants.Overlay {
	t.Helper()
	var distinct []mutants.Mutant
	for _, m := range mutants.ForJudges() {
		if !slices.ContainsFunc(distinct, func(other mutants.Mutant) bool { return other.Name == m.Name }) {
			distinct = append(distinct, m)
		}
	}

	overlay, err := mutants.ApplySwitched(root, distinct...)
	require.NoError(t, err)
	return overlay
}
