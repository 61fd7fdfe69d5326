//go:build long

package kinds_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/kinds"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// withServer replaces PATH with a fake redis-server that prints the given text, and hides Docker.
func withServer(t *testing.T, prints string) {
	t.Helper()
	bin := t.TempDir()
	script := "#!/bin/sh\necho '" + prints + "'\n"
	require.NoError(t, os.WriteFile(filepath.Join(bin, "redis-server"), []byte(script), 0o700))
	t.Setenv(testenv.ServerVar, "")
	t.Setenv("PATH", bin)
	withoutDocker(t)
}

// withoutDocker makes the Docker engine unreachable.
func withoutDocker(t *testing.T) {
	t.Helper()
	t.Setenv("DOCKER_HOST", "unix://"+filepath.Join(t.TempDir(), "none"))
}

// assertChoice checks the kind that a flag selects, and that the reason matches a regular expression.
func assertChoice(t *testing.T, flag string, want masters.Kind, pattern string) {
	t.Helper()
	kind, reason, err := kinds.Choose(t.Context(), flag)
	require.NoError(t, err)
	assert.Equal(t, want, kind, "reason: %s", reason)
	assert.Regexp(t, pattern, reason)
}

func TestChooseAutoPrefersRedisServerToEmbedded(t *testing.T) {
	t.Setenv(testenv.ServerVar, testenv.RedisServer(t))
	t.Setenv("PATH", t.TempDir())
	withoutDocker(t)

	assertChoice(t, "auto", masters.Process, `^redis-server .*\. Reason: cannot reach a Docker engine$`)
}

func TestChooseAutoReportsWhatIsMissing(t *testing.T) {
	t.Setenv(testenv.ServerVar, "")
	t.Setenv("PATH", t.TempDir())
	withoutDocker(t)

	const want = `^embedded masters \(miniredis, in this process\)\. ` +
		`Reason: cannot reach a Docker engine; no redis-server on PATH$`
	assertChoice(t, "auto", embedded.Kind, want)
}

func TestChooseRefusesOldServers(t *testing.T) {
	withServer(t, "Redis server v=6.0.16 sha=00000000:0 malloc=jemalloc-5.2.1 bits=64 build=a3fdef44459b3ad6")

	assertChoice(t, "auto", embedded.Kind, "; redis-server 6.0.16 at ")

	_, _, err := kinds.Choose(t.Context(), "process")
	require.ErrorIs(t, err, masters.ErrUnsupported)
	require.ErrorContains(t, err, "is too old; the minimum is 6.2")
	assert.NotContains(t, err.Error(), "\n", "the error must fit on one line")
}

func TestChooseAcceptsSupportedServerVersions(t *testing.T) {
	for _, version := range []string{
		"Redis server v=6.2.0 sha=0",
		"Redis server v=10.0.1 sha=0",
		"Valkey server v=8.0.1 sha=0",
		"Redis server v=7.9-rc1 sha=0",
	} {
		t.Run(version, func(t *testing.T) {
			withServer(t, version)

			assertChoice(t, "process", masters.Process, "-server ")
		})
	}
}

func TestChooseRefusesAServerWithoutAVersion(t *testing.T) {
	withServer(t, "hello")

	_, _, err := kinds.Choose(t.Context(), "process")

	require.ErrorIs(t, err, masters.ErrUnsupported)
}

func TestChooseTakesAKindByName(t *testing.T) {
	assertChoice(t, "embedded", embedded.Kind, "miniredis")
}

func TestChooseRefusesProcessesWithoutAServer(t *testing.T) {
	t.Setenv(testenv.ServerVar, "")
	t.Setenv("PATH", t.TempDir())

	_, _, err := kinds.Choose(t.Context(), "process")

	require.ErrorIs(t, err, masters.ErrUnsupported)
}

func TestChooseRefusesAnUnknownKind(t *testing.T) {
	_, _, err := kinds.Choose(t.Context(), "nonsense")

	require.ErrorContains(t, err, `"nonsense"`)
}

func TestChooseValidatesURLsWithoutShowingPasswords(t *testing.T) {
	urls := masterstest.StartExistingOf(t, masterstest.ProcessOrEmbedded(t), 5)
	list := strings.Join(urls, ",")

	t.Run("a valid list with quotes and a trailing comma", func(t *testing.T) {
		quotedList := `"` + strings.Join(urls, `", "`) + `",`
		kind, reason, err := kinds.Choose(testenv.Bounded(t), quotedList)
		require.NoError(t, err)
		assert.Equal(t, "existing", kind.String())
		assert.NotContains(t, reason, masterstest.Password)
	})

	for name, flag := range map[string]string{
		"too many masters": list + "," + list,
		"invalid database": list[:len(list)-1] + "x",
		"one master twice": strings.Join(urls[:4], ",") + "," + urls[0],
		"TLS":              strings.Replace(list, "redis:", "rediss:", 1),
		"wrong password":   strings.Replace(list, masterstest.Password, masterstest.Password+"2", 1),
		"invalid port":     strings.Replace(list, "127.0.0.1:", "127.0.0.1:x", 1),
		"not a Redis URL":  list + ",http://:" + masterstest.Password + "@localhost",
	} {
		t.Run(name, func(t *testing.T) {
			_, _, err := kinds.Choose(testenv.Bounded(t), flag)

			require.Error(t, err)
			assert.NotContains(t, err.Error(), masterstest.Password)
		})
	}
}
