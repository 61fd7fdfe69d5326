//go:build !race

package redlock_test

import (
	"os/exec"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// If a type that an importer uses leads to redis.Client, the compiler generates code for that
// client in the importer's package. The comment on the fields of Client explains how to avoid that.
func TestImporterCompilesNoGoRedisClient(t *testing.T) {
	testenv.DependsOnPackages(t, ".", "./testdata/importer")
	t.Parallel()

	assembly, err := exec.Command("go", "build", "-gcflags=-S", "./testdata/importer").CombinedOutput()

	// The assembly is too long to print, so the assertions see only the matches.
	find := func(pattern string) string { return string(regexp.MustCompile(pattern).Find(assembly)) }
	require.NoError(t, err, "output:\n%.2000s", assembly)
	require.NotEmpty(t, find(`importer\.Use STEXT`), "no assembly for the importer:\n%.2000s", assembly)
	assert.Empty(t, find(`go-redis/v9\.Client\b`), "a type that the importer uses leads to redis.Client")
}
