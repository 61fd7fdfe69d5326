//go:build long

package docker

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// writeContexts gives the command docker a configuration with these hosts, by the name of their context.
func writeContexts(t *testing.T, current string, hosts map[string]string) {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"DOCKER_HOST", "DOCKER_URL", "DOCKER_CONTEXT"} {
		t.Setenv(name, "")
	}
	t.Setenv("DOCKER_CONFIG", dir)
	must(t, os.WriteFile(filepath.Join(dir, "config.json"), fmt.Appendf(nil, `{"currentContext": %q}`, current), 0o600))
	for name, host := range hosts {
		folder := filepath.Join(dir, "contexts", "meta", fmt.Sprintf("%x", sha256.Sum256([]byte(name))))
		must(t, os.MkdirAll(folder, 0o700))
		meta := fmt.Appendf(nil, `{"Name": %q, "Endpoints": {"docker": {"Host": %q}}}`, name, host)
		must(t, os.WriteFile(filepath.Join(folder, "meta.json"), meta, 0o600))
	}
}

func TestFindEndpointChoosesLikeTheDockerCommand(t *testing.T) {
	for _, c := range []struct{ current, context, host, want string }{
		{want: defaultEndpoint},
		{current: "colima", want: "unix:///colima"},
		{current: "colima", context: "rootless", want: "unix:///rootless"},
		{current: "colima", context: "default", want: defaultEndpoint},
		{current: "colima", context: "rootless", host: "unix:///named", want: "unix:///named"},
	} {
		writeContexts(t, c.current, map[string]string{"colima": "unix:///colima", "rootless": "unix:///rootless"})
		t.Setenv("DOCKER_CONTEXT", c.context)
		t.Setenv("DOCKER_HOST", c.host)
		if got, err := findEndpoint(); got != c.want || err != nil {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

func TestConnectEngineRefusesAMissingContextAndOneWithoutASocket(t *testing.T) {
	for current, want := range map[string]string{"deleted": "docker context use", "tunnel": "may be on another machine"} {
		writeContexts(t, current, map[string]string{"tunnel": "ssh://127.0.0.1"})
		_, err := connectEngine() // sends nothing
		testenv.ErrorIs(t, err, masters.ErrUnsupported)
		testenv.ErrorContains(t, err, want)
	}
}
