//go:build long

package docker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/probe"
	"github.com/quorumlock/quorumlock/internal/servers/prereq"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// findTestEngine returns the machine's engine, or skips the test.
func findTestEngine(t *testing.T) *engine {
	t.Helper()
	e, err := findEngine(testenv.Bounded(t))
	if err != nil {
		testenv.Missing(t, err.Error())
	}
	if choice, _ := probe.Kind(testenv.Bounded(t), Kind); choice.Parent != "" {
		t.Setenv("TMPDIR", choice.Parent) // the engine shares only that folder
	}
	return e
}

// assertContainerCount checks how many containers this process owns, in any state.
func assertContainerCount(t *testing.T, e *engine, want int, when string) {
	t.Helper()
	all, err := e.containers(testenv.Bounded(t))
	require.NoError(t, err)

	var names []string
	for _, c := range all {
		if c.Labels[ownerLabel] == child.Owner() {
			names = append(names, c.Names...)
		}
	}
	assert.Len(t, names, want, "containers %s", when)
}

// The fake engine has no image and fails every pull, so Available returns an error in all cases.
func TestAvailablePullsOnlyIfAllowedAndNamesTheMissingImage(t *testing.T) {
	var pulled atomic.Bool
	fake := http.NewServeMux()
	fake.HandleFunc("GET /version", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"ApiVersion": "1.41"}`)
	})
	fake.HandleFunc("POST /images/create", func(w http.ResponseWriter, r *http.Request) {
		pulled.Store(true)
		http.NotFound(w, r)
	})
	serveEngine(t, fake)
	t.Setenv(imageVar, "missing-image:1")

	tests := []struct {
		name     string
		setting  string
		wantPull bool
	}{
		{name: "by default", setting: "", wantPull: true},
		{name: "allowed", setting: "1", wantPull: true},
		{name: "forbidden", setting: "0", wantPull: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Setenv(pullVar, tt.setting)
			pulled.Store(false)

			_, err := Kind.Available(testenv.Bounded(t))

			assert.ErrorIs(t, err, masters.ErrUnsupported)
			assert.ErrorContains(t, err, "missing-image:1")
			assert.Equal(t, tt.wantPull, pulled.Load())
			assert.Equal(t, tt.wantPull, strings.Contains(err.Error(), "cannot pull"), "error: %v", err)
		})
	}
}

// An engine starts only a few containers at a time, and may have far less memory than the host.
func TestPoolBoundsTheRunsOnContainers(t *testing.T) {
	assert.Equal(t, 10, masters.NewPool(Kind, "").MaxRuns())
}

func TestExplainUnreachableSuggestsUsermodIfAccessIsDenied(t *testing.T) {
	t.Setenv("PATH", t.TempDir()) // the advice must not depend on this machine's programs

	err := explainUnreachable(defaultEndpoint, &net.OpError{Err: syscall.EACCES})

	var remedy *prereq.Error
	require.ErrorAs(t, err, &remedy)
	assert.Contains(t, remedy.Command, "usermod")
}

func TestStartCommandMatchesTheInstalledEngine(t *testing.T) {
	t.Setenv("PATH", t.TempDir()) // the advice must not depend on this machine's programs
	tests := []struct {
		name                      string
		system, endpoint, program string
		want                      string
	}{
		{
			name:     "Docker Desktop on macOS",
			system:   "darwin",
			endpoint: defaultEndpoint,
			want:     "open -a Docker",
		},
		{
			name:     "Colima",
			system:   "darwin",
			endpoint: "unix:///Users/a/.colima/default/docker.sock",
			want:     "colima start",
		},
		{
			name:     "Docker Desktop on Linux",
			system:   "linux",
			endpoint: "unix:///home/a/.docker/desktop/docker.sock",
			want:     "systemctl --user start docker-desktop",
		},
		{
			name:     "rootless",
			system:   "linux",
			endpoint: "unix:///run/user/1000/docker.sock",
			want:     "systemctl --user start docker",
		},
		{
			name:     "snap",
			system:   "linux",
			endpoint: defaultEndpoint,
			program:  "/snap/bin/docker",
			want:     prereq.AsRoot("snap start docker"),
		},
		{
			name:     "system package",
			system:   "linux",
			endpoint: defaultEndpoint,
			program:  "/usr/bin/docker",
			want:     prereq.AsRoot("service docker start"),
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, startCommand(tt.system, tt.endpoint, tt.program))
		})
	}
}

func TestSplitImageAcceptsARegistryWithAPort(t *testing.T) {
	tests := []struct{ image, wantRepository, wantTag string }{
		{image: "redis", wantRepository: "redis", wantTag: "latest"},
		{image: "redis@sha256:ab", wantRepository: "redis", wantTag: "sha256:ab"},
		{image: "localhost:5000/redis:7.4@sha256:ab", wantRepository: "localhost:5000/redis", wantTag: "sha256:ab"},
		{image: "redis:7.4", wantRepository: "redis", wantTag: "7.4"},
		{image: "localhost:5000/redis", wantRepository: "localhost:5000/redis", wantTag: "latest"},
		{image: "localhost:5000/redis:7.4", wantRepository: "localhost:5000/redis", wantTag: "7.4"},
	}
	for _, tt := range tests {
		t.Run(tt.image, func(t *testing.T) {
			repository, tag := (&engine{image: tt.image}).splitImage()

			assert.Equal(t, tt.wantRepository, repository)
			assert.Equal(t, tt.wantTag, tag)
		})
	}
}

func TestEveryRunningServerHasOneContainer(t *testing.T) {
	e := findTestEngine(t)

	all, err := masters.Start(testenv.Bounded(t), masters.Config{
		Kind: Kind, N: 2, Persistence: masters.AOFAlways, Dir: t.TempDir(),
	})
	require.NoError(t, err)
	a, b := all[0], all[1]
	assertContainerCount(t, e, 2, "after the start")

	require.NoError(t, a.Kill(testenv.Bounded(t)))
	assertContainerCount(t, e, 1, "after a kill")

	require.NoError(t, a.Restart(testenv.Bounded(t)))
	assertContainerCount(t, e, 2, "after a restart")

	require.NoError(t, errors.Join(a.Close(), b.Close()))
	assertContainerCount(t, e, 0, "after Close")
}

func TestACanceledStartLeavesNoContainer(t *testing.T) {
	e := findTestEngine(t)
	testenv.LeavesNoGoroutine(t)

	// The timeouts are meant to interrupt Start at different stages.
	for _, timeout := range []time.Duration{0, 20 * time.Millisecond, 100 * time.Millisecond} {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		all, _ := masters.Start(ctx, masters.Config{Kind: Kind, N: 3, Dir: t.TempDir()}) // may or may not time out
		cancel()
		for _, m := range all {
			require.NoError(t, m.Close())
		}

		assertContainerCount(t, e, 0, "after "+timeout.String())
	}
}

func TestRemoveDeletesOneContainerAtATime(t *testing.T) {
	var inProgress, overlaps atomic.Int32
	fake := http.NewServeMux()
	fake.HandleFunc("DELETE /containers/", func(http.ResponseWriter, *http.Request) {
		if inProgress.Add(1) > 1 {
			overlaps.Add(1)
		}
		time.Sleep(10 * time.Millisecond) // time for a concurrent request to arrive
		inProgress.Add(-1)
	})
	serveEngine(t, fake)
	e, err := connectEngine()
	require.NoError(t, err)

	// Remove five containers concurrently.
	err = await.Each([]string{"a", "b", "c", "d", "e"}, func(id string) error {
		return e.remove(testenv.Bounded(t), id)
	})

	require.NoError(t, err)
	assert.Zero(t, overlaps.Load(), "removals that overlapped with another")
}
