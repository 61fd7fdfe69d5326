//go:build outside || install

package install

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

const checkout = "../../.."

// go mod tidy gives an importer the checksums for the tests of each package that it uses, with
// every build tag.
func TestImportersGetNeitherDockerNorRunc(t *testing.T) {
	packages := listDependencies(t, ".",
		"-test", "-tags", "full,checkmutex", "./redlock/...", "./quorum/...", "./clock/...")

	require.Contains(t, packages, "/redlock.test\n", "the list must include the tests")
	containerTools := regexp.MustCompile(`(?m)^github\.com/(docker|moby|opencontainers|containerd|ory)/.*`)
	assert.Empty(t, containerTools.FindAllString(packages, -1), "imported by a package for importers, or by its tests")
}

// Importers compile our packages but not their tests, so only test files may import testify.
func TestOnlyTestsDependOnTestify(t *testing.T) {
	adapters, err := fs.Glob(os.DirFS(checkout), "redlock/*/go.mod")
	require.NoError(t, err)
	require.NotEmpty(t, adapters)
	testify := regexp.MustCompile(`(?m)^github\.com/stretchr/testify\b.*`)

	for _, goMod := range append(adapters, "go.mod") {
		t.Run(goMod, func(t *testing.T) {
			module := filepath.Dir(goMod)
			testenv.Modules(t, filepath.Join(checkout, module), "./...")

			packages := listDependencies(t, module, "./...")

			require.Contains(t, packages, "quorumlock/redlock\n", "the list must include the lock")
			assert.Empty(t, testify.FindAllString(packages, -1), "imported by a file that is not a test")
		})
	}
}

// listDependencies returns the output of go list -deps in a folder of the checkout.
func listDependencies(t *testing.T, folder string, args ...string) string {
	t.Helper()
	list := exec.Command("go", append([]string{"list", "-deps"}, args...)...)
	list.Dir = filepath.Join(checkout, folder)
	out, err := list.CombinedOutput()
	require.NoError(t, err, "go list:\n%s", out)
	return string(out)
}
