//go:build long

package docker

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ory/dockertest/v3/docker"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/child"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestUserForOwnsTheMountedFolder(t *testing.T) {
	own := fmt.Sprintf("%d:%d", os.Getuid(), os.Getgid())
	for _, c := range []struct{ system, kernel, option, user, mode string }{
		{"linux", "6.1.0", "name=seccomp", own, ""},
		{"linux", "6.1.0", "name=rootless", "0:0", ""},
		{"linux", "6.1.0", "name=userns", own, "host"},
		{"linux", "6.10.14-linuxkit", "", "0:0", ""},
		{"darwin", "6.10.14-linuxkit", "", own, ""},
	} {
		info := &docker.DockerInfo{KernelVersion: c.kernel, SecurityOptions: []string{c.option}}
		if user, mode := userFor(info, c.system); user != c.user || mode != c.mode {
			t.Errorf("%+v: got %q and %q", c, user, mode)
		}
	}
}

func TestStartSuggestsARemedyIfTheEngineCannotRunAServer(t *testing.T) {
	defer func(usual time.Duration) { publishTimeout = usual }(publishTimeout)
	for _, c := range []struct {
		name, cause, cure string
		refuses, ends     bool
		wait              time.Duration
	}{
		{name: "folder not shared", refuses: true, cause: "mounts denied", cure: "TMPDIR", wait: time.Minute},
		{name: "other processor", ends: true, cause: "exec format error", cure: imageVar, wait: time.Minute},
		{name: "port not published", cause: "are not reachable", cure: "install redis-server", wait: time.Millisecond},
	} {
		t.Run(c.name, func(t *testing.T) {
			publishTimeout = c.wait
			removed := make(chan struct{})
			remove := sync.OnceFunc(func() { close(removed) })
			engine := http.NewServeMux()
			engine.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
				action := r.URL.Path[strings.LastIndexByte(r.URL.Path, '/')+1:]
				switch {
				case r.Method == http.MethodDelete:
					remove()
					return
				case action == "start" && c.refuses:
					http.Error(w, "mounts denied:\nthe path is not shared", http.StatusInternalServerError)
					return
				case action == "logs":
					fmt.Fprintf(w, "\x02\x00\x00\x00\x00\x00\x00%c%s", len(c.cause), c.cause)
					return
				case action == "wait" && !c.ends:
					<-removed
				}
				fmt.Fprint(w, `{"ApiVersion": "1.41", "Id": "c0", "StatusCode": 1}`)
			})
			serveEngine(t, engine)
			_, err := masters.Start(bounded(t), masters.Config{Kind: Kind, N: 1, Dir: t.TempDir()})
			testenv.ErrorIs(t, err, masters.ErrUnsupported)
			testenv.ErrorContains(t, err, c.cause)
			testenv.ErrorContains(t, err, c.cure)
			if strings.Contains(err.Error(), "\n") {
				t.Errorf("more than one line: %v", err)
			}
			select {
			case <-removed:
			default:
				t.Error("the container is left")
			}
		})
	}
}

func TestContainerPublishesOnlyItsPortAndOnlyOnLoopback(t *testing.T) {
	e := findTestEngine(t)
	all, err := masters.Start(bounded(t), masters.Config{Kind: Kind, N: 1, Dir: t.TempDir()})
	must(t, err)
	defer func() { must(t, all[0].Close()) }()
	containers, err := e.containers(bounded(t))
	must(t, err)
	var published []string
	for _, c := range containers {
		for _, port := range c.Ports {
			if c.Labels[ownerLabel] == child.Owner() && port.PublicPort != 0 {
				published = append(published, fmt.Sprintf("%s:%d", port.IP, port.PublicPort))
			}
		}
	}
	if len(published) != 1 || published[0] != all[0].Addr() {
		t.Errorf("published are %q, want %s", published, all[0].Addr())
	}
}
