package internal_test

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

var (
	forTests     = regexp.MustCompile(`^internal/(testing|suites|scripts)(/|$)`)
	neverShipped = regexp.MustCompile(`^(chaos|internal/servers)(/|$)|` + forTests.String())
)

// shipped are the packages that a service or its tests import, and the command that it runs.
var shipped = []string{"../redlock", "../redlock/fence", "../redlock/redlocktest", "../cmd/redlock"}

func TestWhatShipsLinksNeitherServersNorTestHelpers(t *testing.T) {
	for _, path := range list(t, append([]string{"-deps"}, shipped...)...) {
		assert.NotRegexp(t, neverShipped, path)
	}
}

func TestHarnessLinksNoTestHelpers(t *testing.T) {
	for _, path := range list(t, "-deps", "../cmd/chaos", "./servers/...") {
		assert.NotRegexp(t, forTests, path)
	}
}

func TestEveryOtherFolderOfInternalShips(t *testing.T) {
	linked := list(t, append([]string{"-deps"}, shipped...)...)

	others := slices.DeleteFunc(list(t, "./..."), func(path string) bool {
		return path == "internal" || neverShipped.MatchString(path)
	})

	require.NotEmpty(t, others)
	assert.Subset(t, linked, others)
}

// list runs go list, and returns this module's packages, relative to its root.
func list(t *testing.T, args ...string) (paths []string) {
	t.Helper()
	testenv.DependsOnPackages(t, ".", args...)
	out, err := exec.CommandContext(t.Context(), "go", append([]string{"list"}, args...)...).Output()
	require.NoError(t, err)
	for path := range strings.FieldsSeq(string(out)) {
		if path, isOurs := strings.CutPrefix(path, "github.com/quorumlock/quorumlock/"); isOurs {
			paths = append(paths, path)
		}
	}
	require.NotEmpty(t, paths)
	return paths
}
