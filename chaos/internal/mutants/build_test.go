//go:build long && !race

package mutants_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/mutants"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// buildTests compiles the tests of the package in dir with an overlay, and returns the binary's path in outDir.
func buildTests(t *testing.T, overlay mutants.Overlay, dir, outDir string) (path string) {
	t.Helper()
	testenv.DependsOnPackages(t, dir, "-test", ".")
	testdata, _ := filepath.Glob(filepath.Join(dir, "testdata")) // not every package has that folder
	testenv.DependsOnFiles(t, testdata...)

	path, err := overlay.BuildTest(t.Context(), dir, outDir)
	require.NoError(t, err)
	return path
}
