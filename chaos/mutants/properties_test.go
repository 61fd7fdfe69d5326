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

// A guard hides a wrong lock, so make properties must also judge the lock without one.
func TestPropertiesFailForAWrongLock(t *testing.T) {
	const harness = root + "/chaos"
	overlay, err := mutants.ApplySwitched(root, mutants.All()...) // as for the hunt, so that the build cache serves both
	must(t, err)
	overlay[harness+"/mutant_test.go"] = switchOn("chaos_test")
	binary, err := overlay.BuildTest(t.Context(), harness, t.TempDir())
	must(t, err)
	for mutant, finding := range map[string]string{
		"half-a-quorum":             "overlap",
		"doubled-lease":             "overlap",
		"no-drift":                  "validity",
		"set-without-nx":            "overlap",
		"fast-path-on-unequal":      "out of order",
		"extension-of-nothing":      "overlap",
		"failed-extension-counts":   "overlap",
		"extension-adds-up":         "overlap",
		"extension-from-the-answer": "after its validity",
		"refusal-counts":            "overlap",
	} {
		cmd := exec.CommandContext(t.Context(), binary, "-test.run", "^TestExclusionHoldsWithinRedlocksAssumptions$", "-rapid.shrinktime", "0")
		cmd.Env = append(os.Environ(), "MUTANT="+mutant)
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), finding) {
			t.Errorf("%s: %v, want %q:\n%s", mutant, err, finding, out)
		}
	}
}
