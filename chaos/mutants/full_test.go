//go:build full

package mutants_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/mutants"
)

func TestFullHuntFindsNothingInTheClient(t *testing.T) { assertHuntFindsNothing(t, buildHunt(t), 2500) }

func TestFullEachJudgeCatchesItsMutant(t *testing.T) {
	overlay := overlayForJudges(t)
	overlay[simtest+"/mutant_test.go"] = switchOn("simtest")
	binary, err := overlay.BuildTest(t.Context(), simtest, t.TempDir())
	must(t, err)
	for _, m := range mutants.ForJudges() {
		t.Run(m.Caught+"/"+m.Name, func(t *testing.T) {
			t.Parallel()
			args := []string{"-test.run", "TestSearch", "-test.failfast", "-seeds", "1500", "-survey", "-judge", "^" + m.Caught + "$"}
			failure := m.Caught + `, seed \d+: .*`
			// A mutant that random plans seldom reach has a fixed plan with its name.
			plan := filepath.Join("testdata", m.Name+".yaml")
			if _, err := os.Stat(filepath.Join(simtest, plan)); err == nil {
				args, failure = append(args, "-plan", plan), `FALSE: .*`
			}
			cmd := exec.CommandContext(t.Context(), binary, args...)
			cmd.Env, cmd.Dir = append(os.Environ(), "MUTANT="+m.Name), simtest
			out, _ := cmd.CombinedOutput()
			found := regexp.MustCompile(failure).Find(out)
			if found == nil {
				t.Fatalf("%s: not caught\n%s", m.About, out)
			}
			t.Logf("%s", found)
		})
	}
}
