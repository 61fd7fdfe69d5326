//go:build (long || full) && !race

package mutants_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/mutants"
)

func TestQuickTestsCatchEveryJobMutant(t *testing.T) {
	assertNamedTestsFail(t, "redlock", "redlock_test", mutants.ForJobs())
}

func TestQuickTestsCatchEveryRelayMutant(t *testing.T) {
	assertNamedTestsFail(t, "redlock/internal/simtest", "simtest", mutants.ForRelays())
}

func TestQuickTestsCatchEveryOverloadMutant(t *testing.T) {
	assertNamedTestsFail(t, "redlock", "redlock_test", mutants.ForOverload())
}

// assertNamedTestsFail runs each mutant against the test that it names, in the package pkg of the folder
// dir. make test shows that the same tests pass without a mutant.
func assertNamedTestsFail(t *testing.T, dir, pkg string, all []mutants.Mutant) {
	overlay, err := mutants.ApplySwitched(root, all...)
	require.NoError(t, err)
	overlay[root+"/"+dir+"/mutant_test.go"] = activationFile(pkg)
	binary, err := overlay.BuildTest(t.Context(), root+"/"+dir, t.TempDir())
	require.NoError(t, err)

	for _, m := range all {
		t.Run(m.Name, func(t *testing.T) {
			t.Parallel()

			out := runTest(t, binary, dir, m.Caught, "MUTANT="+m.Name)

			assert.Contains(t, out, "--- FAIL: "+m.Caught+" ", "the mutant was not caught: %s", m.About)
			assert.Empty(t, crash.FindString(out), "the test must fail by an assertion")
		})
	}
}
