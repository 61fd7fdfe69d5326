//go:build (long || full) && !race

package mutants_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/mutants"
	_ "github.com/quorumlock/quorumlock/chaos/internal/sim" // so that a change of what is mutated runs the test again
)

// The test that a mutant names must pass without it, and fail with it.
func TestQuickTestsCatchEveryGoMutant(t *testing.T) {
	overlay, err := mutants.ApplySwitched(root, mutants.ForGo()...)
	require.NoError(t, err)

	// Each subtest first adds what it needs to these, and only then runs in parallel.
	tests := testIndex{}
	binaries := map[string]string{}  // by folder
	unmutated := map[string]string{} // the output of each test
	sharedDir := t.TempDir
	for _, m := range mutants.ForGo() {
		t.Run(m.Name, func(t *testing.T) {
			dir := tests.folderOf(t, m)
			if binaries[dir] == "" {
				binary, err := overlay.BuildTest(t.Context(), filepath.Join(root, dir), sharedDir())
				require.NoError(t, err)
				binaries[dir] = binary
			}
			binary := binaries[dir]
			if unmutated[m.Caught] == "" {
				unmutated[m.Caught] = runTest(t, binary, dir, m.Caught)
			}
			require.Contains(t, unmutated[m.Caught], "--- PASS: "+m.Caught+" ", "without the mutant")
			t.Parallel()

			out := runTest(t, binary, dir, m.Caught, "MUTANT="+m.Name)

			assert.Contains(t, out, "--- FAIL: "+m.Caught+" ", "the mutant was not caught: %s", m.About)
			assert.Empty(t, crash.FindString(out), "the test must fail by an assertion")
		})
	}
}
