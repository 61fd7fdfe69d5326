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

	"github.com/quorumlock/quorumlock/internal/child"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// An engine once did not reply to the request to remove one container, while it replied to others.
func TestRemoveAbandonedNamesAContainerThatItCannotRemove(t *testing.T) {
	const stuck, others = "c0", 9
	ended := exec.Command("true")
	must(t, ended.Run())
	host, err := os.Hostname()
	must(t, err)
	killed := fmt.Sprintf("%s/%d", host, ended.Process.Pid)
	left := []docker.APIContainers{{ID: "running", Labels: map[string]string{ownerLabel: child.Owner()}}}
	for i := range 1 + others {
		left = append(left, docker.APIContainers{ID: fmt.Sprintf("c%d", i), Labels: map[string]string{ownerLabel: killed}})
	}
	ctx, giveUp := context.WithCancel(bounded(t))
	var removed atomic.Int32
	engine := http.NewServeMux()
	engine.HandleFunc("GET /containers/json", func(w http.ResponseWriter, _ *http.Request) { json.NewEncoder(w).Encode(left) })
	engine.HandleFunc("DELETE /containers/{id}", func(_ http.ResponseWriter, r *http.Request) {
		switch r.PathValue("id") {
		case stuck:
			<-r.Context().Done()
		case "running":
			t.Error("the container of a running harness is removed")
		default:
			if removed.Add(1) == others {
				giveUp()
			}
		}
	})
	serveEngine(t, engine)
	err = RemoveAbandoned(ctx)
	testenv.ErrorIs(t, err, context.Canceled)
	testenv.ErrorContains(t, err, "remove container "+stuck)
	if n := removed.Load(); n != others {
		t.Errorf("%d other containers are removed, want %d", n, others)
	}
}

// serveEngine replaces this machine's Docker engine.
func serveEngine(t *testing.T, engine http.Handler) {
	t.Helper()
	dir, err := os.MkdirTemp("", "") // the path of t.TempDir may be too long for a socket
	must(t, err)
	socket := filepath.Join(dir, "docker.sock")
	listener, err := net.Listen("unix", socket)
	must(t, err)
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
