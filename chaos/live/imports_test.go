package live_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

// Real runs are evidence for the simulation only if they do not depend on it.
func TestLiveImportsNoSimulation(t *testing.T) {
	const module = "github.com/quorumlock/quorumlock/"
	out, err := exec.CommandContext(t.Context(), "go", "list", "-f", `{{.ImportPath}} {{join .Deps " "}}`, "./...").Output()
	testenv.NoError(t, err)
	if !strings.HasPrefix(string(out), module+"chaos/live ") {
		t.Fatalf("go list reports %q", out)
	}
	for line := range strings.Lines(string(out)) {
		paths := strings.Fields(line)
		for _, simulation := range []string{"chaos/sim", "redlock/internal/simredis", "redlock/transport/memory"} {
			if slices.Contains(paths[1:], module+simulation) {
				t.Errorf("%s imports %s", paths[0], simulation)
			}
		}
	}
}
