//go:build unix

package main

import (
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/mutants"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// A run whose faults have no effect shows nothing, and says so: it must not say that the locks hold.
func TestRunIsInconclusiveIfAFaultHasNoEffect(t *testing.T) {
	t.Parallel()
	_, servers := testenv.RedisServer(t)
	if _, compiler := testenv.Compiler(t); !servers || !compiler {
		return
	}
	ineffective := map[string]mutants.Mutant{ // by the scenario that needs what it breaks
		"clock-jump":           {Name: "clock-library-adds-nothing", File: "chaos/masters/clocklib/clocklib.c", Old: "int64_t by = ", New: "int64_t by = 0 * "},
		"partition-asymmetric": {Name: "proxy-cuts-nothing", File: "chaos/proxy/proxy.go", Old: "p.cut = true", New: ""},
		"delayed-write":        {Name: "proxy-holds-nothing", File: "chaos/proxy/proxy.go", Old: "p.modes[dir] = hold", New: ""},
		"lost-reply":           {Name: "proxy-loses-no-reply", File: "chaos/proxy/proxy.go", Old: "p.loseReply = true", New: ""},
	}
	// Each play would wait for 20 seconds until the proxy holds the write.
	shortWait := mutants.Mutant{Name: "short-wait", File: "chaos/agent/agent.go", Old: "(c.ctx, replyTimeout)", New: "(c.ctx, time.Second)"}
	dir := t.TempDir()
	overlay, err := mutants.Apply("../..", dir, append(slices.Collect(maps.Values(ineffective)), shortWait)...)
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(dir, "chaos")
	if said, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags", "-s -w", "-overlay", overlay, "-o", program, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	for scenario := range ineffective {
		t.Run(scenario, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), program, "run", "--nodes", "process", "--scenario", scenario, "--scheme", "redlock",
				"--guard", "no-guard", "--resource", "memory", "--out", t.TempDir())
			said, _ := cmd.CombinedOutput()
			if status := cmd.ProcessState.ExitCode(); status != inconclusive || !strings.Contains(string(said), "the fault had no effect") {
				t.Errorf("exit status %d, want %d\n%s", status, inconclusive, said)
			}
		})
	}
}
