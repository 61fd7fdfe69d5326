//go:build long

package kinds_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/kinds"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// withFakeServer replaces PATH with a fake redis-server that prints the given text, and hides Docker.
func withFakeServer(t *testing.T, prints string) {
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
	withFakeServer(t, "Redis server v=6.0.16 sha=00000000:0 malloc=jemalloc-5.2.1 bits=64 build=a3fdef44459b3ad6")

	// The automatic choice falls back to embedded masters, and names the old server in its reason.
	assertChoice(t, "auto", embedded.Kind, "; redis-server 6.0.16 at ")

	// An explicit request for processes fails.
	_, _, err := kinds.Choose(t.Context(), "process")
	require.ErrorIs(t, err, masters.ErrUnsupported)
	require.ErrorContains(t, err, "is too old; the minimum is 6.2")
	assert.NotContains(t, err.Error(), "\n", "the error must fit on one line")
}

func TestChooseAcceptsSupportedServerVersions(t *testing.T) {
	versions := []string{
		"Redis server v=6.2.0 sha=0",  // the minimum
		"Redis server v=10.0.1 sha=0", // sorts before 6.2 as text
		"Valkey server v=8.0.1 sha=0",
		"Redis server v=7.9-rc1 sha=0",
	}
	for _, version := range versions {
		t.Run(version, func(t *testing.T) {
			withFakeServer(t, version)

			assertChoice(t, "process", masters.Process, "-server ")
		})
	}
}

func TestChooseRefusesAServerWithoutAVersion(t *testing.T) {
	withFakeServer(t, "hello")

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

	tests := []struct {
		name string
		flag string
	}{
		{name: "too many masters", flag: list + "," + list},        // ten URLs
		{name: "invalid database", flag: list[:len(list)-1] + "x"}, // replaces the last digit of the last URL
		{name: "one master twice", flag: strings.Join(urls[:4], ",") + "," + urls[0]},
		{name: "TLS", flag: strings.Replace(list, "redis:", "rediss:", 1)},
		{name: "wrong password", flag: strings.Replace(list, masterstest.Password, masterstest.Password+"2", 1)},
		{name: "invalid port", flag: strings.Replace(list, "127.0.0.1:", "127.0.0.1:x", 1)},
		{name: "not a Redis URL", flag: list + ",http://:" + masterstest.Password + "@localhost"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, _, err := kinds.Choose(testenv.Bounded(t), tt.flag)

			require.Error(t, err)
			assert.NotContains(t, err.Error(), masterstest.Password)
		})
	}
}
