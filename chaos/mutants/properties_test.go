//go:build (long || full) && !race

package mutants_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/mutants"
)

// switchOn returns a further file for the tests of a package. With it, the variable MUTANT chooses the mutant.
func switchOn(pkg string) string {
	return "package " + pkg + `

import (
	"os"

	"github.com/quorumlock/quorumlock/chaos/mutants/active"
)

func init() { active.Mutant = os.Getenv("MUTANT") }
`
}

// A guard hides a wrong lock, so make properties must also judge the lock without one. With a guard, it must find wrong tokens.
func TestPropertiesFailForAWrongLock(t *testing.T) {
	const harness = root + "/chaos"
	overlay, err := mutants.ApplySwitched(root, mutants.All()...) // as for the hunt, so that the build cache serves both
	must(t, err)
	overlay[harness+"/mutant_test.go"] = switchOn("chaos_test")
	binary, err := overlay.BuildTest(t.Context(), harness, t.TempDir())
	must(t, err)
	const withoutGuard, withFencing = "TestExclusionHoldsWithinRedlocksAssumptions", "TestExclusionHoldsWithFencing"
	for _, c := range []struct{ mutant, property, finding string }{
		{"half-a-quorum", withoutGuard, "overlap"},
		{"doubled-lease", withoutGuard, "overlap"},
		{"no-drift", withoutGuard, "validity"},
		{"set-without-nx", withoutGuard, "overlap"},
		{"fast-path-on-unequal", withoutGuard, "out of order"},
		{"extension-of-nothing", withoutGuard, "overlap"},
		{"failed-extension-counts", withoutGuard, "overlap"},
		{"extension-adds-up", withoutGuard, "overlap"},
		{"extension-from-the-answer", withoutGuard, "after its validity"},
		{"refusal-counts", withoutGuard, "overlap"},
		{"no-proposal", withFencing, "out of order"},
		{"no-second-confirmation", withFencing, "out of order"},
		{"guard-backwards", withFencing, "refused"},
		{"set-without-nx", "TestExclusionSurvivesOneFaultyMasterOfFive", "overlap"},
	} {
		cmd := exec.CommandContext(t.Context(), binary, "-test.run", "^"+c.property+"$", "-rapid.shrinktime", "0")
		cmd.Env = append(os.Environ(), "MUTANT="+c.mutant)
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), c.finding) {
			t.Errorf("%s in %s: %v, want %q:\n%s", c.mutant, c.property, err, c.finding, out)
		}
	}
}
