//go:build long && !full && !race

package mutants_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/mutants"
)

// The test that a mutant names must pass with the real script, and fail with the mutated one.
func TestQuickTestsCatchEveryLuaMutant(t *testing.T) {
	all, err := mutants.ForLua(root)
	require.NoError(t, err)

	runner := newMutantRunner(t)
	for _, m := range all {
		t.Run(m.Name, func(t *testing.T) {
			binary := runner.binary(m.Package.Dir, func(outDir string) string { return buildWithLuaSwitch(t, m.Package, outDir) })

			runner.assertCatches(t, binary, m.Test, m.About, m.Env()...)
		})
	}
}

// buildWithLuaSwitch compiles the tests of p in dir, such that the environment selects a mutant.
func buildWithLuaSwitch(t *testing.T, p mutants.ScriptPackage, dir string) (binary string) {
	t.Helper()
	overlay, err := p.Overlay(root)
	require.NoError(t, err)
	return buildTests(t, overlay, filepath.Join(root, p.Dir), dir)
}
