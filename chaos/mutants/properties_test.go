//go:build (long || full) && !race

package mutants_test

import (
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/mutants"
)

// switchOn returns the source of an extra test file that activates the mutant named by $MUTANT.
func switchOn(pkg string) string {
	return "package " + pkg + `

import (
	"os"

	"github.com/quorumlock/quorumlock/chaos/mutants/active"
)

func init() { active.Mutant = os.Getenv("MUTANT") }
`
}

// sometimes is the source of an extra file in package redlock, for a bug that may not repeat when a
// case is run again. The seed is fixed so that the test has the same result every time.
const sometimes = `package redlock

import "math/rand/v2"

var bugChance = rand.New(rand.NewPCG(1, 1))

func Sometimes(wrong, right int) int {
	if bugChance.IntN(16) == 0 {
		return wrong
	}
	return right
}
`

// A guard can mask a bug in the lock, so the properties must catch exclusion bugs without a guard,
// and token bugs with one.
func TestPropertiesFailForAWrongLock(t *testing.T) {
	const harness = root + "/chaos"
	twoVotes := mutants.Mutant{Name: "two-votes", Package: "redlock", Patch: "- &r.Request, s.need,\n+ &r.Request, min(s.need, 2),"}
	intermittent := mutants.Mutant{
		Name:    "sometimes-two-votes",
		Package: "redlock",
		Patch:   "- &r.Request, s.need,\n+ &r.Request, Sometimes(min(s.need, 2), s.need),",
	}
	overlay, err := mutants.ApplySwitched(root, append(mutants.All(), twoVotes, intermittent)...)
	must(t, err)
	overlay[root+"/redlock/sometimes.go"] = sometimes
	overlay[harness+"/mutant_test.go"] = switchOn("chaos_test")
	binary, err := overlay.BuildTest(t.Context(), harness, t.TempDir())
	must(t, err)
	const (
		leases       = "TestExclusionHoldsWhileALeaseIsValid"
		withFencing  = "TestExclusionHoldsWithFencing"
		withoutGuard = "TestExclusionHoldsWithinRedlocksAssumptions"

		oneHolder, tokensGrow, overlongLease = "Only one client", "larger token", "No client may rely on a lease"

		unshrunk = 24 // sentences for two partitions, 20 steps and two final writes
	)
	for _, c := range []struct {
		mutant, property, rule string
		maxSentences           int // of the story; 0 for a property that prints a history
	}{
		{"half-a-quorum", leases, "majority", 3},
		{twoVotes.Name, leases, "majority", 3},
		{"lease-from-the-answer", leases, "elapsed time", 2},
		{"no-validity-check", leases, "expired lease", 1},
		{"no-drift", leases, "clock drift", 2},
		{"token-from-the-masters-clock", withFencing, tokensGrow, 3},
		{"token-from-the-clock", withFencing, tokensGrow, 5},
		{"no-proposal", withFencing, tokensGrow, 7},
		{"no-second-confirmation", withFencing, tokensGrow, 7},
		{"blind-del", withFencing, "must keep it(?s:.*)LOST ITS KEY", 4},
		{"guard-backwards", withFencing, "may refuse", 2},
		{"set-without-nx", "TestExclusionSurvivesOneFaultyMasterOfFive", oneHolder, 3},
		{"half-a-quorum", withoutGuard, oneHolder, 0},
		{"doubled-lease", withoutGuard, oneHolder, 0},
		{"no-drift", withoutGuard, overlongLease, 0},
		{"set-without-nx", withoutGuard, oneHolder, 0},
		{"fast-path-on-unequal", withoutGuard, tokensGrow, 0},
		{"extension-of-nothing", withoutGuard, oneHolder, 0},
		{"failed-extension-counts", withoutGuard, oneHolder, 0},
		{"extension-adds-up", withoutGuard, oneHolder, 0},
		{"extension-from-the-answer", withoutGuard, overlongLease, 0},
		{"refusal-counts", withoutGuard, oneHolder, 0},
		{intermittent.Name, leases, "majority(?s:.*)lease is still valid", unshrunk},
		{intermittent.Name, withFencing, oneHolder + "(?s:.*)lease is still valid", unshrunk},
		{intermittent.Name, withoutGuard, overlongLease + "(?s:.*)the lease has already expired", 0},
	} {
		t.Run(c.mutant+" in "+c.property, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), binary, "-test.run", "^"+c.property+"$")
			// Scripts shrink as they do for a user, because that can change the rule and the story.
			// Shrinking a plan is slow, and never changes the rule.
			if c.property == withoutGuard {
				cmd.Args = append(cmd.Args, "-rapid.shrinktime", "0")
			}
			cmd.Env = append(os.Environ(), "MUTANT="+c.mutant)
			out, err := cmd.CombinedOutput()
			namesRule := regexp.MustCompile("VIOLATED: .*" + c.rule).Match(out)
			sentences := len(sentence.FindAll(out, -1))
			storyFits := min(1, c.maxSentences) <= sentences && sentences <= c.maxSentences
			if err == nil || !namesRule || !storyFits {
				t.Errorf("%v, want the rule %q and a story of at most %d sentences:\n%s", err, c.rule, c.maxSentences, out)
			}
		})
	}
}

var sentence = regexp.MustCompile(`(?m)^ +(Client|Master|The clock)`)
