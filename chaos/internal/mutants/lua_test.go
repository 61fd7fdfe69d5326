//go:build (long || full) && !race

package mutants_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/mutants"
)

// crash matches the output of a test that has panicked or timed out, or whose script has raised an
// error. Such a failure would not show that the test checks what the mutant breaks.
var crash = regexp.MustCompile(`(?m)^panic: .*|.*(user_script|\.lua:\d|<string>:\d).*`)

// The test that a mutant names must pass with the real script, and fail with the mutated one.
func TestQuickTestsCatchEveryLuaMutant(t *testing.T) {
	all, err := mutants.ForLua(root)
	require.NoError(t, err)

	// Each subtest first adds what it needs to these, and only then runs in parallel.
	binaries := map[string]string{}  // by package
	unmutated := map[string]string{} // the output of each test
	sharedDir := t.TempDir
	for _, m := range all {
		t.Run(m.Name, func(t *testing.T) {
			dir := m.Package.Dir
			if binaries[dir] == "" {
				binaries[dir] = buildWithLuaSwitch(t, m.Package, sharedDir())
			}
			binary := binaries[dir]
			if unmutated[m.Test] == "" {
				unmutated[m.Test] = runTest(t, binary, dir, m.Test)
			}
			require.Contains(t, unmutated[m.Test], "--- PASS: "+m.Test+" ", "without the mutant")
			t.Parallel()

			out := runTest(t, binary, dir, m.Test, m.Env()...)

			assert.Contains(t, out, "--- FAIL: "+m.Test+" ", "the mutant was not caught: %s", m.About)
			assert.Empty(t, crash.FindString(out), "the test must fail by an assertion")
		})
	}
}

// buildWithLuaSwitch compiles the tests of p in dir, such that the environment selects a mutant.
func buildWithLuaSwitch(t *testing.T, p mutants.ScriptPackage, dir string) (binary string) {
	t.Helper()
	pkg := filepath.Join(root, p.Dir)
	_, err := os.ReadDir(pkg) // so that a change of its tests invalidates go test's cache
	require.NoError(t, err)

	overlay, err := p.Overlay(root)
	require.NoError(t, err)
	binary, err = overlay.BuildTest(t.Context(), pkg, dir)
	require.NoError(t, err)
	return binary
}

// runTest runs one test of the package in dir, and returns its output.
func runTest(t *testing.T, binary, dir, test string, env ...string) string {
	t.Helper()
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
	cmd := exec.CommandContext(t.Context(), binary, "-test.run", pattern, "-test.v", "-test.timeout=5m")
	cmd.Dir = filepath.Join(root, dir)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1") // the parallel subtests already use every processor
	cmd.Env = append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	require.NotEmpty(t, out, "%v: %v", cmd, err)
	return string(out)
}
