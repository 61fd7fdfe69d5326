//go:build unix && !race && long

// The test builds a program of its own, which the race detector would not watch.

package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/mutants"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// A run whose faults have no effect shows nothing, and says so: it must not say that the locks hold.
func TestRunIsInconclusiveIfAFaultHasNoEffect(t *testing.T) {
	t.Parallel()
	testenv.RedisServer(t)
	testenv.Compiler(t)
	overlay, err := mutants.Apply("../..",
		mutants.Mutant{Name: "proxy-cuts-nothing", Package: "chaos/live/proxy", Patch: "Cut() {\n...\n- p.cut = true"},
		mutants.Mutant{Name: "proxy-holds-nothing", Package: "chaos/live/proxy", Patch: "Hold(dir Direction) {\n...\n- p.modes[dir] = hold"},
		mutants.Mutant{Name: "proxy-loses-no-reply", Package: "chaos/live/proxy", Patch: "LoseReply() {\n...\n- p.loseReply = true"},
		// Each play would wait for 20 seconds until the proxy holds the write.
		mutants.Mutant{Name: "short-wait", Package: "chaos/live/agent", Patch: "- (c.ctx, replyTimeout)\n+ (c.ctx, 1e9)\n...\ns.Requests.Held > 0"},
	)
	testenv.NoError(t, err)
	const library = "../../chaos/live/masters/clocklib/clocklib.c"
	source, err := os.ReadFile(library)
	testenv.NoError(t, err)
	overlay[library] = strings.Replace(string(source), "int64_t by = ", "int64_t by = 0 * ", 1) // a step adds nothing to the clock
	program, err := overlay.Build(t.Context(), ".", t.TempDir())
	testenv.NoError(t, err)
	for _, scenario := range []string{"partition-asymmetric", "delayed-write", "lost-reply", "clock-jump"} {
		t.Run(scenario, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), program, "run", "--nodes", "process", "--scenario", scenario, "--scheme", "redlock",
				"--guard", "no-guard", "--resource", "memory", "--out", t.TempDir())
			printed, _ := cmd.CombinedOutput()
			if status := cmd.ProcessState.ExitCode(); status != inconclusive || !strings.Contains(string(printed), "the fault had no effect") {
				t.Errorf("exit status %d, want %d\n%s", status, inconclusive, printed)
			}
		})
	}
}
