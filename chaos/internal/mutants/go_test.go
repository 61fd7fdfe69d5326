//go:build long && !full && !race

package mutants_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/mutants"
)

// The test that a mutant names must pass without it, and fail with it.
func TestQuickTestsCatchEveryGoMutant(t *testing.T) {
	overlay, err := mutants.ApplySwitched(root, mutants.ForGo()...)
	require.NoError(t, err)

	index := testIndex{}
	runner := newMutantRunner(t)
	for _, m := range mutants.ForGo() {
		t.Run(m.Name, func(t *testing.T) {
			dir := index.folderOf(t, m)
			binary := runner.binary(dir, func(outDir string) string { return buildTests(t, overlay, filepath.Join(root, dir), outDir) })

			runner.assertCatches(t, binary, m.Caught, m.About, "MUTANT="+m.Name)
		})
	}
}
