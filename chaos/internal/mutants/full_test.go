//go:build full

package mutants_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/mutants"
)

// searchFor returns the arguments that run simtest's search with only the checker that must catch m,
// and a regular expression for that checker's failure.
func searchFor(m mutants.Mutant) (args []string, failure string) {
	args = []string{
		"-test.run", "TestSearch", "-test.failfast",
		"-seeds", "1500", "-survey", "-judge", "^" + m.Caught + "$",
	}

	// A mutant that random plans seldom reach has a fixed plan with its name.
	plan := filepath.Join("testdata", m.Name+".yaml")
	if _, err := os.Stat(filepath.Join(simtest, plan)); err == nil {
		return append(args, "-plan", plan), `FALSE: .*`
	}
	return args, m.Caught + `, seed \d+: .*`
}

// A judge is one of simtest's checkers. A checker that cannot fail proves nothing, so each must catch
// a deliberate bug without the help of the others.
func TestFullEachJudgeCatchesItsMutant(t *testing.T) {
	binary := buildTests(t, overlayForJudges(t), simtest, t.TempDir())

	for _, m := range mutants.ForJudges() {
		t.Run(m.Caught+"/"+m.Name, func(t *testing.T) {
			t.Parallel()
			args, failure := searchFor(m)
			cmd := exec.CommandContext(t.Context(), binary, args...)
			cmd.Env = append(os.Environ(), "MUTANT="+m.Name)
			cmd.Dir = simtest

			out, _ := cmd.CombinedOutput() // only the output shows which checker failed

			found := regexp.MustCompile(failure).Find(out)
			require.NotNil(t, found, "the mutant was not caught: %s\n%s", m.About, out)
			t.Logf("%s", found)
		})
	}
}
