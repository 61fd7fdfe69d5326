//go:build long

package docker

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// writeContexts writes a configuration for the docker command. hosts maps each context's name to
// its host.
func writeContexts(t *testing.T, current string, hosts map[string]string) {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"DOCKER_HOST", "DOCKER_URL", "DOCKER_CONTEXT"} {
		t.Setenv(name, "")
	}
	t.Setenv("DOCKER_CONFIG", dir)

	config := fmt.Appendf(nil, `{"currentContext": %q}`, current)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "config.json"), config, 0o600))
	for name, host := range hosts {
		folder := filepath.Join(dir, "contexts", "meta", fmt.Sprintf("%x", sha256.Sum256([]byte(name))))
		require.NoError(t, os.MkdirAll(folder, 0o700))
		meta := fmt.Appendf(nil, `{"Name": %q, "Endpoints": {"docker": {"Host": %q}}}`, name, host)
		require.NoError(t, os.WriteFile(filepath.Join(folder, "meta.json"), meta, 0o600))
	}
}

func TestFindEndpointChoosesLikeTheDockerCommand(t *testing.T) {
	tests := []struct {
		name    string
		current string // the context in the configuration file
		context string // DOCKER_CONTEXT
		host    string // DOCKER_HOST
		want    string
	}{
		{name: "nothing set", want: defaultEndpoint},
		{name: "current context", current: "colima", want: "unix:///colima"},
		{name: "variable overrides the file", current: "colima", context: "rootless", want: "unix:///rootless"},
		{name: "variable selects the default", current: "colima", context: "default", want: defaultEndpoint},
		{name: "host wins", current: "colima", context: "rootless", host: "unix:///named", want: "unix:///named"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			writeContexts(t, tt.current, map[string]string{"colima": "unix:///colima", "rootless": "unix:///rootless"})
			t.Setenv("DOCKER_CONTEXT", tt.context)
			t.Setenv("DOCKER_HOST", tt.host)

			got, err := findEndpoint()

			require.NoError(t, err)
			assert.Equal(t, tt.want, got)
		})
	}
}

func TestConnectEngineRefusesAMissingContextAndOneWithoutASocket(t *testing.T) {
	tests := []struct {
		name    string
		current string
		wantErr string
	}{
		{name: "missing context", current: "deleted", wantErr: "docker context use"},
		{name: "no socket", current: "tunnel", wantErr: "may be on another machine"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			writeContexts(t, tt.current, map[string]string{"tunnel": "ssh://127.0.0.1"})

			_, err := connectEngine() // sends nothing

			assert.ErrorIs(t, err, masters.ErrUnsupported)
			assert.ErrorContains(t, err, tt.wantErr)
		})
	}
}
