package live_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// Real runs are evidence for the simulation only if they do not depend on it.
func TestLiveImportsNoSimulation(t *testing.T) {
	const module = "github.com/quorumlock/quorumlock/"
	const format = `{{.ImportPath}} {{join .Deps " "}}`
	testenv.DependsOnPackages(t, ".", "./...")
	out, err := exec.CommandContext(t.Context(), "go", "list", "-f", format, "./...").Output()
	require.NoError(t, err)
	firstPackage, _, _ := strings.Cut(string(out), " ")
	require.Equal(t, module+"chaos/internal/live", firstPackage)

	for line := range strings.Lines(string(out)) {
		paths := strings.Fields(line)
		importer, dependencies := paths[0], paths[1:]
		for _, simulation := range []string{"chaos/internal/sim", "internal/testing/simredis", "internal/transport/memory"} {
			assert.NotContains(t, dependencies, module+simulation, "dependencies of %s", importer)
		}
	}
}
