package sql_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// The transactions of ent are generated code, so the example is a module in a temporary folder.
func TestTableGuardsEnt(t *testing.T) {
	t.Parallel()
	dsn := postgresDSN(t)
	testenv.DependsOnPackages(t, ".", "tool", "github.com/quorumlock/quorumlock/redlock/fence")

	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/ent")))
	for _, name := range []string{"go.mod", "go.sum"} {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), text, 0o644))
	}

	checkout, err := filepath.Abs("../../..")
	require.NoError(t, err)
	runGo := func(args ...string) string {
		out, err := exec.CommandContext(t.Context(), "go", append([]string{"-C", dir}, args...)...).CombinedOutput()
		require.NoError(t, err, "go %v:\n%s", args, out)
		return string(out)
	}
	runGo("mod", "edit", "-module", "example", "-replace", "github.com/quorumlock/quorumlock="+checkout)
	runGo("tool", "ent", "generate", "--feature", "sql/execquery", "./ent/schema")

	out := runGo("run", ".", dsn, "redis://"+miniredis.RunT(t).Addr())

	// See testdata/ent/main.go for the calls behind these lines.
	assert.Equal(t, "sale: <nil>\nsale: <nil>\nstale: true\nnot a transaction: true\nstock: 8\n", out)
}
