package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPatternsByModuleAssignsEachFolderToItsModuleInOrder(t *testing.T) {
	repo := fstest.MapFS{"go.mod": {}, "lock/adapter/go.mod": {}}
	folders := []string{"lock/...", "...", "./lock/adapter/", "lock/adapter/inner/...", "lock/adapters", "-lock/slow"}

	got := patternsByModule(repo, folders)

	assert.Equal(t, map[string][]string{
		".":            {"./lock/.../", "./.../", "./lock/adapters/", "-./lock/slow/"},
		"lock/adapter": {"./", "./inner/.../"},
	}, got)
}

// skippingTest reports its skips as package testenv does. It is compiled only with both tags.
const skippingTest = `//go:build long && fromci

package nested

import ("os"; "testing")

func Test(t *testing.T) { os.WriteFile(os.Getenv("QUORUMLOCK_SKIPS"), []byte("no java\nno cc\nno java\n"), 0) }
`

func TestRunContinuesAfterAFailedModuleAndCountsTheSkips(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.CopyFS(".", fstest.MapFS{
		"go.mod":                {Data: []byte("module root\ngo 1.27")},
		"root_test.go":          {Data: []byte("package root\nvar _ = doesNotCompile")},
		"nested/go.mod":         {Data: []byte("module nested\ngo 1.27")},
		"nested/nested_test.go": {Data: []byte(skippingTest)},
	}))
	t.Setenv("QUORUMLOCK_TAGS", "fromci")
	var out strings.Builder

	err := run(t.Context(), &out, []string{"nested", "..."}, []string{"-tags", "long"})

	assert.EqualError(t, err, "FAIL in ./go.mod")
	assert.Regexp(t, `\nok\s+nested.*\nNOT TESTED: .*\n +1 no cc\n +2 no java\n$`, out.String())
}

func TestRunLeavesOutTheFoldersWithAMinus(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.CopyFS(".", fstest.MapFS{
		"go.mod":             {Data: []byte("module root\ngo 1.27")},
		"quick/quick.go":     {Data: []byte("package quick")},
		"slow/inner/slow.go": {Data: []byte("package inner")},
	}))
	var out strings.Builder

	err := run(t.Context(), &out, []string{"...", "-slow/..."}, nil)

	assert.NoError(t, err)
	assert.Contains(t, out.String(), "root/quick")
	assert.NotContains(t, out.String(), "root/slow")
}
