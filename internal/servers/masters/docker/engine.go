// Package docker runs Redis masters in containers on the local Docker engine. It is an
// implementation detail of the chaos harness.
package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/ory/dockertest/v3"
	"github.com/ory/dockertest/v3/docker"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/prereq"
)

// Kind runs each master as a redis-server in a container.
var Kind masters.Kind = kind{}

// RunsContainers implements [masters.Containers].
func (kind) RunsContainers() {}

type kind struct{}

func (kind) String() string { return "docker" }

func (kind) Available(ctx context.Context) (string, error) {
	e, err := findEngine(ctx)
	if err != nil {
		return "", err
	}
	return e.String(), nil
}

func (kind) Prepare(ctx context.Context, dir string, persistence masters.Persistence) (masters.StartFunc, error) {
	e, err := findEngine(ctx)
	if err != nil {
		return nil, err
	}
	info, err := e.pool.Client.Info()
	if err != nil {
		info = &docker.DockerInfo{} // a socket proxy may block this request; assume the usual user
	}
	e.user, e.usernsMode = userFor(info, runtime.GOOS)
	return masters.PrepareServers(ctx, dir, persistence, e, false)
}

const (
	imageVar      = "REDLOCK_REDIS_IMAGE" // environment variable that selects the image
	officialImage = "redis:7.4"           // default image
	pullVar       = "QUORUMLOCK_PULL"     // set to 0 to disable pulling, as the tests do

	replyTimeout = 30 * time.Second // limit for a single engine request
	pullTimeout  = 5 * time.Minute
)

// An engine is a client for the local Docker engine, together with the image to run.
//
// Each container publishes its port on 127.0.0.1, which works even if the engine runs in a virtual
// machine or on a separate network. Containers mount their folder at its host path and run as the
// harness's user, so that the harness can read, truncate and delete their files.
type engine struct {
	pool    *dockertest.Pool
	slow    *docker.Client // client without a timeout, for long-running requests
	version string
	image   string

	user, usernsMode string // chosen so that the harness's user owns the containers' files
}

func (e *engine) String() string {
	return fmt.Sprintf("Docker engine %s with image %s", e.version, e.image)
}

// findEngine connects to the engine, checks that it responds, and pulls the image if necessary. Any
// error wraps masters.ErrUnsupported.
func findEngine(ctx context.Context) (*engine, error) {
	e, err := connectEngine()
	if err != nil {
		return nil, err
	}
	about, err := e.pool.Client.Version()
	if err != nil {
		return nil, explainUnreachable(e.pool.Client.Endpoint(), err)
	}
	e.version = about.Get("Version")
	if about.Get("Os") == "windows" {
		return nil, masters.Unsupported("Docker engine %s runs Windows containers (switch it to Linux containers)", e.version)
	}
	if err := e.pull(ctx); err != nil {
		// Another pull would fail too. An empty command makes the harness suggest installing Redis.
		return nil, prereq.With(masters.Unsupported("Docker lacks the image %s: %w", e.image, err), "")
	}
	return e, nil
}

// explainUnreachable turns a failure to reach the engine into a user-facing error that wraps
// masters.ErrUnsupported.
func explainUnreachable(endpoint string, err error) error {
	if dial, ok := errors.AsType[*net.OpError](err); ok {
		err = dial.Err // strip the HTTP details
	}
	isStopped := errors.Is(err, fs.ErrNotExist) || errors.Is(err, docker.ErrConnectionRefused)
	switch program := prereq.Find("docker"); {
	case errors.Is(err, fs.ErrPermission):
		denied := masters.Unsupported("this user does not have permission to use the Docker socket")
		return prereq.With(denied, "sudo usermod -aG docker $USER && newgrp docker")
	case isStopped && program != "":
		stopped := masters.Unsupported("Docker is installed, but not running")
		return prereq.With(stopped, startCommand(runtime.GOOS, endpoint, program))
	}
	return masters.Unsupported("cannot reach a Docker engine: %w", err)
}

// startCommand returns the shell command that starts the engine, inferred from the paths of its
// socket and of the docker executable.
func startCommand(system, endpoint, program string) string {
	switch {
	case strings.Contains(endpoint, "orbstack/"):
		return "orb start"
	// colima removes its context when it stops, which leaves the default endpoint.
	case strings.Contains(endpoint, "colima/"), endpoint == defaultEndpoint && prereq.Find("colima") != "":
		return "colima start"
	case system == "darwin":
		return "open -a Docker"
	case strings.Contains(endpoint, "/desktop/"):
		return "systemctl --user start docker-desktop"
	case strings.Contains(endpoint, "/run/user/"):
		return "systemctl --user start docker"
	case strings.HasPrefix(program, "/snap/"):
		return prereq.AsRoot("snap start docker")
	case prereq.Find("systemctl") != "":
		return prereq.AsRoot("systemctl start docker")
	}
	return prereq.AsRoot("service docker start")
}

// connectEngine creates a client for the local engine without checking that it responds. Any error
// wraps masters.ErrUnsupported.
func connectEngine() (*engine, error) {
	endpoint, err := findEndpoint()
	if err != nil {
		return nil, masters.Unsupported("the Docker context cannot be read (choose another with docker context use): %w", err)
	}
	if !strings.HasPrefix(endpoint, "unix://") {
		return nil, masters.Unsupported("the Docker engine at %s may be on another machine (set DOCKER_HOST to a unix:// socket)", endpoint)
	}
	pool, err1 := dockertest.NewPool(endpoint)
	slow, err2 := dockertest.NewPool(endpoint)
	if err := cmp.Or(err1, err2); err != nil {
		return nil, masters.Unsupported("the Docker engine settings are invalid: %w", err)
	}
	pool.Client.SetTimeout(replyTimeout)
	return &engine{pool: pool, slow: slow.Client, image: cmp.Or(os.Getenv(imageVar), officialImage)}, nil
}

// userFor returns the user and user namespace mode that give a container the same permissions in a
// mounted folder as the harness's user. system is the harness's GOOS.
func userFor(info *docker.DockerInfo, system string) (user, usernsMode string) {
	own := fmt.Sprintf("%d:%d", os.Getuid(), os.Getgid())
	isDesktopForLinux := system == "linux" && strings.Contains(info.KernelVersion, "linuxkit")
	switch {
	case slices.Contains(info.SecurityOptions, "name=rootless"), isDesktopForLinux:
		return "0:0", "" // these engines map root to the user who runs them
	case slices.Contains(info.SecurityOptions, "name=userns"):
		return own, "host" // otherwise the engine would remap the IDs
	}
	return own, ""
}

// Gateways returns candidate hosts through which a container might reach this machine, most likely
// first.
func (e *engine) Gateways() []string {
	var hosts []string
	// If this lookup fails, the host name below may still work.
	if bridge, err := e.pool.Client.NetworkInfo("bridge"); err == nil {
		for _, subnet := range bridge.IPAM.Config {
			if gateway := gatewayOf(subnet); gateway.Is4() {
				hosts = append(hosts, gateway.String())
			}
		}
	}
	return append(hosts, "host.docker.internal") // provided by Docker Desktop, colima and others
}

// gatewayOf returns the subnet's gateway. An engine does not report one the first time it starts,
// so the fallback is the subnet's first host address.
func gatewayOf(subnet docker.IPAMConfig) netip.Addr {
	if gateway, err := netip.ParseAddr(subnet.Gateway); err == nil {
		return gateway
	}
	prefix, _ := netip.ParsePrefix(subnet.Subnet)
	return prefix.Masked().Addr().Next()
}

// pull pulls the image unless it is already present.
func (e *engine) pull(ctx context.Context) error {
	_, err := e.pool.Client.InspectImage(e.image)
	if !errors.Is(err, docker.ErrNoSuchImage) {
		return err
	}
	if os.Getenv(pullVar) == "0" {
		return fmt.Errorf("set %s=1 to pull it", pullVar)
	}
	ctx, cancel := context.WithTimeout(ctx, pullTimeout)
	defer cancel()
	repository, tag := e.splitImage()
	options := docker.PullImageOptions{Repository: repository, Tag: tag, Context: ctx}
	if err := e.slow.PullImage(options, docker.AuthConfiguration{}); err != nil {
		return fmt.Errorf("cannot pull it: %w", err)
	}
	return nil
}

// splitImage splits the image reference into repository and tag, allowing for a registry prefix
// that includes a port. A digest takes the place of the tag.
func (e *engine) splitImage() (repository, tag string) {
	name, digest, _ := strings.Cut(e.image, "@")
	if before, after, _ := strings.CutLast(name, ":"); !strings.Contains(after, "/") {
		name, tag = before, after
	}
	return name, cmp.Or(digest, tag, "latest")
}
