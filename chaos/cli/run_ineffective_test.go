//go:build long && unix && !race

// The test builds a program of its own, which the race detector would not watch.

package cli

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/mutants"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// buildWithIneffectiveFaults builds a chaos program whose network faults and clock jumps do nothing, and returns
// its path. Package mutants describes the format of the patches.
func buildWithIneffectiveFaults(t *testing.T) string {
	overlay, err := mutants.Apply("../..",
		mutants.Mutant{Name: "proxy-cuts-nothing", Package: "internal/servers/masters/proxy", Patch: "Cut() {\n...\n- p.cut = true"},
		mutants.Mutant{
			Name:    "proxy-holds-nothing",
			Package: "internal/servers/masters/proxy",
			Patch:   "Hold(dir Direction) {\n...\n- p.modes[dir] = hold",
		},
		mutants.Mutant{
			Name:    "proxy-loses-no-reply",
			Package: "internal/servers/masters/proxy",
			Patch:   "LoseReply() {\n...\n- p.loseReply = true",
		},
		// Without this, each run would wait for 20 seconds until the proxy holds the write. 1e9 ns is one second.
		mutants.Mutant{
			Name:    "short-wait",
			Package: "chaos/internal/live/agent",
			Patch:   "- (c.ctx, replyTimeout)\n+ (c.ctx, 1e9)\n...\ns.Requests.Held > 0",
		},
	)
	require.NoError(t, err)

	const library = "../../internal/servers/masters/clocklib/clocklib.c"
	source, err := os.ReadFile(library)
	require.NoError(t, err)

	// A step adds nothing to the clock.
	overlay[library] = strings.Replace(string(source), "int64_t by = ", "int64_t by = 0 * ", 1)

	testenv.DependsOnPackages(t, ".", "../../cmd/chaos")
	program, err := overlay.Build(t.Context(), "../../cmd/chaos", t.TempDir())
	require.NoError(t, err)
	return program
}

// A run whose faults have no effect proves nothing, so it must not report that the locks hold.
func TestRunIsInconclusiveIfAFaultHasNoEffect(t *testing.T) {
	t.Parallel()
	testenv.RedisServer(t) // these two calls skip the test if a program is missing
	testenv.Compiler(t)
	program := buildWithIneffectiveFaults(t)

	for _, scenario := range []string{"partition-asymmetric", "delayed-write", "lost-reply", "clock-jump"} {
		t.Run(scenario, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), program,
				"run", "--nodes", "process", "--scenario", scenario, "--scheme", "redlock",
				"--guard", "no-guard", "--resource", "memory", "--out", t.TempDir())

			printed, _ := cmd.CombinedOutput()

			assert.Equal(t, inconclusive, cmd.ProcessState.ExitCode(), "output:\n%s", printed)
			assert.Contains(t, string(printed), "the fault had no effect")
		})
	}
}
