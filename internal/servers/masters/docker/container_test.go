//go:build long

package docker

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/http"
	"os"
	"path"
	"testing"
	"time"

	"github.com/ory/dockertest/v3/docker"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// The server must run as the container user that the engine maps to the owner of the mounted folder.
func TestUserForOwnsTheMountedFolder(t *testing.T) {
	own := fmt.Sprintf("%d:%d", os.Getuid(), os.Getgid())
	const root = "0:0"
	tests := []struct {
		name     string
		system   string // the host's operating system
		kernel   string // the engine's kernel version
		option   string // the engine's security option
		wantUser string
		wantMode string // the container's user namespace mode
	}{
		{name: "ordinary engine", system: "linux", kernel: "6.1.0", option: "name=seccomp", wantUser: own},
		{name: "rootless", system: "linux", kernel: "6.1.0", option: "name=rootless", wantUser: root},
		{name: "remapped", system: "linux", kernel: "6.1.0", option: "name=userns", wantUser: own, wantMode: "host"},
		{name: "Docker Desktop on Linux", system: "linux", kernel: "6.10.14-linuxkit", wantUser: root},
		{name: "Docker Desktop on macOS", system: "darwin", kernel: "6.10.14-linuxkit", wantUser: own},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			info := &docker.DockerInfo{KernelVersion: tt.kernel, SecurityOptions: []string{tt.option}}

			user, mode := userFor(info, tt.system)

			assert.Equal(t, tt.wantUser, user)
			assert.Equal(t, tt.wantMode, mode)
		})
	}
}

func TestStartSuggestsARemedyIfTheEngineCannotRunAServer(t *testing.T) {
	original := publishTimeout
	defer func() { publishTimeout = original }()

	tests := []struct {
		name           string
		engine         brokenEngine
		publishTimeout time.Duration // how long Start waits for the port
		wantCause      string
		wantRemedy     string
	}{
		{
			name:           "folder not shared",
			engine:         brokenEngine{refusesStart: true},
			publishTimeout: time.Minute,
			wantCause:      "mounts denied",
			wantRemedy:     "TMPDIR",
		},
		{
			name:           "image for another processor",
			engine:         brokenEngine{exits: true, log: "exec format error"},
			publishTimeout: time.Minute,
			wantCause:      "exec format error",
			wantRemedy:     imageVar,
		},
		{
			name:           "port not published",
			publishTimeout: time.Millisecond,
			wantCause:      "are not reachable",
			wantRemedy:     "install redis-server",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			publishTimeout = tt.publishTimeout
			isRemoved := tt.engine.serve(t)

			_, err := masters.Start(testenv.Bounded(t), masters.Config{Kind: Kind, N: 1, Dir: t.TempDir()})

			require.ErrorIs(t, err, masters.ErrUnsupported)
			assert.ErrorContains(t, err, tt.wantCause)
			assert.ErrorContains(t, err, tt.wantRemedy)
			assert.NotContains(t, err.Error(), "\n", "the error must fit on one line")
			assert.True(t, isRemoved(), "the container must be removed")
		})
	}
}

// A brokenEngine is a Docker engine with one container, whose port it never publishes.
type brokenEngine struct {
	refusesStart bool
	exits        bool   // the container exits at once
	log          string // the container's standard error
}

// serve replaces this machine's engine with e. It returns a function that reports whether the
// container has been removed.
func (e brokenEngine) serve(t *testing.T) (isRemoved func() bool) {
	t.Helper()
	const genericReply = `{"ApiVersion": "1.41", "Id": "c0", "StatusCode": 1}`
	container, remove := context.WithCancel(t.Context()) // done once the container is removed
	serveEngine(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch action := path.Base(r.URL.Path); {
		case r.Method == http.MethodDelete:
			remove()
		case action == "start" && e.refusesStart:
			http.Error(w, "mounts denied:\nthe path is not shared", http.StatusInternalServerError)
		case action == "logs":
			fmt.Fprint(w, dockerStderrFrame(e.log))
		case action == "wait" && !e.exits:
			<-container.Done()
			fmt.Fprint(w, genericReply)
		default:
			fmt.Fprint(w, genericReply)
		}
	}))
	return func() bool { return container.Err() != nil }
}

// dockerStderrFrame encodes text as the engine sends a container's standard error.
func dockerStderrFrame(text string) string {
	const stderrStream = 2
	header := binary.BigEndian.AppendUint32([]byte{stderrStream, 0, 0, 0}, uint32(len(text)))
	return string(header) + text
}

func TestContainerPublishesOnlyItsPortAndOnlyOnLoopback(t *testing.T) {
	e := findTestEngine(t)
	all, err := masters.Start(testenv.Bounded(t), masters.Config{Kind: Kind, N: 1, Dir: t.TempDir()})
	require.NoError(t, err)
	master := all[0]
	defer func() { require.NoError(t, master.Close()) }()

	containers, err := e.containers(testenv.Bounded(t))
	require.NoError(t, err)
	var published []string
	for _, c := range containers {
		for _, port := range c.Ports {
			if c.Labels[ownerLabel] == child.Owner() && port.PublicPort != 0 {
				published = append(published, fmt.Sprintf("%s:%d", port.IP, port.PublicPort))
			}
		}
	}

	assert.Equal(t, []string{master.Addr()}, published)
}
