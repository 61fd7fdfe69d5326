//go:build (long || full) && !race

package mutants_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/mutants"
)

// make test shows that the same tests pass without a mutant.
func TestQuickTestsCatchEveryJobMutant(t *testing.T) {
	const dir = "redlock"
	overlay, err := mutants.ApplySwitched(root, mutants.ForJobs()...)
	require.NoError(t, err)
	overlay[root+"/"+dir+"/mutant_test.go"] = activationFile("redlock_test")
	binary, err := overlay.BuildTest(t.Context(), root+"/"+dir, t.TempDir())
	require.NoError(t, err)

	for _, m := range mutants.ForJobs() {
		t.Run(m.Name, func(t *testing.T) {
			t.Parallel()

			out := runTest(t, binary, dir, m.Caught, "MUTANT="+m.Name)

			assert.Contains(t, out, "--- FAIL: "+m.Caught+" ", "the mutant was not caught: %s", m.About)
			assert.Empty(t, crash.FindString(out), "the test must fail by an assertion")
		})
	}
}
