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

func TestMutantsForHuntApplyToTheSource(t *testing.T) {
	assert.NotEmpty(t, overlayForHunt(t))
}

func TestMutantsForJudgesApplyToTheSource(t *testing.T) {
	assert.NotEmpty(t, overlayForJudges(t))
}

func TestMutantsForNamedTestsApplyToTheSource(t *testing.T) {
	_, err := mutants.ApplySwitched(root, slices.Concat(mutants.ForJobs(), mutants.ForOverload(), mutants.ForRelays())...)

	require.NoError(t, err)
}

func TestLuaMutantsApplyToTheScripts(t *testing.T) {
	all, err := mutants.ForLua(root)
	require.NoError(t, err)
	require.NotEmpty(t, all)

	seen := map[string]bool{}
	tests := map[string][]string{} // by folder
	for _, m := range all {
		assert.False(t, seen[m.Name], "two mutants are named %s", m.Name)
		seen[m.Name] = true
		_, err := parse.Parse(strings.NewReader(m.Mutated), m.Name)
		require.NoError(t, err, "a mutant must be valid Lua")

		dir := m.Package.Dir
		if tests[dir] == nil {
			tests[dir] = quickTests(t, filepath.Join(root, dir))
			_, err := m.Package.Overlay(root)
			require.NoError(t, err)
		}
		function, _, _ := strings.Cut(m.Test, "/")
		assert.True(t, slices.Contains(tests[dir], function), "%s: %s has no quick test %s", m.Name, dir, function)
	}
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

// overlayForHunt returns the source with all mutants of all.txt, each behind its switch.
func overlayForHunt(t *testing.T) mutants.Overlay {
	t.Helper()
	overlay, err := mutants.ApplySwitched(root, mutants.All()...)
	require.NoError(t, err)
	return overlay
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
