package sql_test

import (
	"os"
	"os/exec"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/stretchr/testify/require"
)

func TestFirstGuideProgramNumbersItsSales(t *testing.T) {
	t.Parallel()
	env := append(os.Environ(), "DATABASE_URL="+postgresDSN(t), "REDLOCK_MASTERS=redis://"+miniredis.RunT(t).Addr())

	for _, want := range []string{"sold mug number 1\n", "sold mug number 2\n"} {
		cmd := exec.CommandContext(t.Context(), "go", "run", "./sale")
		cmd.Env = env

		out, err := cmd.CombinedOutput()

		require.NoError(t, err, "%s", out)
		require.Equal(t, want, string(out))
	}
}
