//go:build unix && outside

package compat

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A module may keep an adapter of an earlier release. Its go mod tidy then looks for each package
// that the adapter or its tests import.
func TestPackagesThatAdaptersImportStillExist(t *testing.T) {
	imports := regexp.MustCompile(`"github.com/quorumlock/quorumlock/(.*)"`)
	onEachRelease(t, func(t *testing.T, folder string) {
		search := exec.Command("git", "grep", "-h", "quorumlock/", commitOf(t, folder), "--", "redlock/*lock/*.go")
		search.Dir = root
		found, err := search.Output()
		require.NoError(t, err)
		matches := imports.FindAllStringSubmatch(string(found), -1)
		require.NotEmpty(t, matches, "imports of the root module")

		for _, match := range matches {
			sources, err := filepath.Glob(filepath.Join(root, match[1], "*.go"))
			require.NoError(t, err)
			assert.NotEmpty(t, sources, "source files of %s", match[0])
		}
	})
}
