//go:build long

package docker

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/ory/dockertest/v3/docker"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// A container is abandoned if the process in its owner label has exited. An engine can hang while it
// removes one such container, and still remove the others.
func TestRemoveAbandonedNamesAContainerThatItCannotRemove(t *testing.T) {
	const stuck = "c0" // the ID of the container whose removal hangs
	const others = 9   // abandoned containers that can be removed
	running := map[string]string{ownerLabel: child.Owner()}
	abandoned := map[string]string{ownerLabel: exitedOwner(t)}
	containers := []docker.APIContainers{{ID: "running", Labels: running}, {ID: stuck, Labels: abandoned}}
	for i := range others {
		containers = append(containers, docker.APIContainers{ID: fmt.Sprintf("c%d", i+1), Labels: abandoned})
	}

	// The caller gives up once only the stuck removal is left.
	ctx, giveUp := context.WithCancel(testenv.Bounded(t))
	var removed atomic.Int32
	engine := http.NewServeMux()
	engine.HandleFunc("GET /containers/json", func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(containers)
	})
	engine.HandleFunc("DELETE /containers/{id}", func(_ http.ResponseWriter, r *http.Request) {
		switch r.PathValue("id") {
		case stuck:
			<-r.Context().Done()
		case "running":
			t.Error("the container of a running harness was removed")
		default:
			if removed.Add(1) == others {
				giveUp()
			}
		}
	})
	serveEngine(t, engine)

	err := RemoveAbandoned(ctx)

	require.ErrorIs(t, err, context.Canceled)
	require.ErrorContains(t, err, "remove container "+stuck)
	assert.Equal(t, int32(others), removed.Load(), "removed containers")
}

// exitedOwner returns the owner label of a process on this machine that has exited.
func exitedOwner(t *testing.T) string {
	t.Helper()
	exited := exec.Command("true")
	require.NoError(t, exited.Run())
	host, err := os.Hostname()
	require.NoError(t, err)
	return fmt.Sprintf("%s/%d", host, exited.Process.Pid)
}

// serveEngine makes the test use the given handler in place of this machine's Docker engine.
func serveEngine(t *testing.T, engine http.Handler) {
	t.Helper()
	dir, err := os.MkdirTemp("", "") // the path of t.TempDir may be too long for a socket
	require.NoError(t, err)
	socket := filepath.Join(dir, "docker.sock")
	listener, err := net.Listen("unix", socket)
	require.NoError(t, err)

	server := &http.Server{Handler: engine}
	go server.Serve(listener)
	t.Cleanup(func() {
		server.Close()
		os.RemoveAll(dir)
	})

	for _, name := range []string{"DOCKER_MACHINE_NAME", "DOCKER_CERT_PATH"} {
		t.Setenv(name, "")
	}
	t.Setenv("DOCKER_HOST", "unix://"+socket)
}
