//go:build full

package mutants_test

import (
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/mutants"
)

func TestFullHuntFindsNothingInTheClient(t *testing.T) { findNothing(t, build(t), 2500) }

func TestFullEachJudgeCatchesItsMutant(t *testing.T) {
	overlay := overlayForJudges(t)
	overlay[simtest+"/mutant_test.go"] = switchOn("simtest")
	binary, err := overlay.BuildTest(t.Context(), simtest, t.TempDir())
	must(t, err)
	for _, m := range mutants.ForJudges() {
		t.Run(m.Caught+"/"+m.Name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), binary, "-test.run", "TestSearch", "-test.failfast", "-seeds", "1500", "-survey", "-judge", "^"+m.Caught+"$")
			cmd.Env, cmd.Dir = append(os.Environ(), "MUTANT="+m.Name), simtest
			out, _ := cmd.CombinedOutput()
			found := regexp.MustCompile(m.Caught + `, seed \d+: .*`).Find(out)
			if found == nil {
				t.Fatalf("%s: not caught\n%s", m.About, out)
			}
			t.Logf("%s", found)
		})
	}
}
