package sql_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestFirstGuideProgramNumbersItsSalesAndPassesTheManualsTest(t *testing.T) {
	t.Parallel()
	testenv.DependsOnPackages(t, ".", "./sale", "github.com/quorumlock/quorumlock/redlock/redlocktest")
	env := append(os.Environ(), "DATABASE_URL="+postgresDSN(t), "REDLOCK_MASTERS=redis://"+miniredis.RunT(t).Addr())

	for _, want := range []string{"sold mug number 1\n", "sold mug number 2\n"} {
		cmd := exec.CommandContext(t.Context(), "go", "run", "./sale")
		cmd.Env = env

		out, err := cmd.CombinedOutput()

		require.NoError(t, err, "%s", out)
		require.Equal(t, want, string(out))
	}

	overlay := overlayWithManualsTest(t)
	cmd := exec.CommandContext(t.Context(), "go", "test", "-v", "-vet=off", "-overlay", overlay, "./sale")
	cmd.Env = env
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "no schedule is broken")
}

// overlayWithManualsTest returns a file for go's -overlay flag, which puts testing.md's test beside the program.
func overlayWithManualsTest(t *testing.T) string {
	t.Helper()
	code := testenv.ReadPage(t, "../../../docs/guide/testing.md").Section("Find a missing guard").Blocks("go")[0]
	test, overlay := filepath.Join(t.TempDir(), "main_test.go"), filepath.Join(t.TempDir(), "overlay.json")
	replacements, err := json.Marshal(map[string]any{"Replace": map[string]string{"sale/main_test.go": test}})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(test, []byte(code), 0o644))
	require.NoError(t, os.WriteFile(overlay, replacements, 0o644))
	return overlay
}
