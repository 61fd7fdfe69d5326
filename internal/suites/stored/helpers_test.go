//go:build unix

package stored

import (
	"context"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/redlock"
)

// storedToken is the token of the fixtures. Tokens are times in microseconds, and this one is in the
// 23rd century, so no token exceeds it by chance.
const storedToken redlock.Token = 8_000_000_000_000_000

// The holder in the guards' fixtures, and another holder of the same token.
const (
	storedHolder = "8000000000000000-3f786850e387550f"
	otherHolder  = "8000000000000000-0123456789abcdef"
)

// as returns a context in which storedToken has this holder.
func as(ctx context.Context, holder string) context.Context {
	return lockctx.WithHolder(ctx, storedToken, holder)
}

func TestMain(m *testing.M) { os.Exit(masterstest.Main(m)) }

// onEachFixture runs a subtest for each fixture in a folder of testdata. checks must have exactly one
// entry for each, under the fixture's name.
func onEachFixture[C any](t *testing.T, folder string, checks map[string]C, test func(t *testing.T, path string, check C)) {
	folder, err := filepath.Abs(filepath.Join("testdata", folder))
	require.NoError(t, err)
	names, err := fs.Glob(os.DirFS(folder), "[^.]*")
	require.NoError(t, err)
	require.Equal(t, names, slices.Sorted(maps.Keys(checks)), "each fixture in %s needs a check", folder)

	for _, name := range names {
		t.Run(name, func(t *testing.T) { test(t, filepath.Join(folder, name), checks[name]) })
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(data)
}

// takeMasters returns three empty Redis servers.
func takeMasters(t *testing.T) []*masters.Master {
	return masterstest.Take(t, masters.Process, 3, masters.AOFAlways)
}

// buildCheckout builds programs of the checkout's root module, and returns their folder.
func buildCheckout(t *testing.T, packages ...string) (bin string) {
	t.Helper()
	return build(t, checkout(t), packages...)
}
