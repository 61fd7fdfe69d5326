package docker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/ory/dockertest/v3/docker"

	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// ownerLabel is set on every container. Its value identifies the process that started it.
const ownerLabel = "quorumlock.harness"

const (
	removeTimeout  = 3 * time.Minute // limit for all removal attempts, measured from the first
	attemptTimeout = 15 * time.Second
	conflictPause  = 250 * time.Millisecond // between attempts while another removal is in progress
	cleanTimeout   = 30 * time.Second
	maxSlotHold    = 3 * time.Second // keeps a hung removal from blocking the others
)

// publishTimeout is how long to wait for a running container's port to open. An engine in a virtual
// machine can take several seconds to forward a new port.
var publishTimeout = 10 * time.Second

// A limit is a semaphore that caps concurrent engine requests of one type.
type limit chan struct{}

var (
	starts = make(limit, 4) // starting dozens of containers at once delays all of them

	// Docker 20.10 can deadlock permanently if two containers exit at the same time. See
	// https://github.com/moby/moby/issues/46661.
	removals = make(limit, 1)
)

// enter acquires a slot and returns an idempotent function that releases it. If ctx is done first,
// enter returns without a slot, and the caller's request then fails because of ctx.
func (l limit) enter(ctx context.Context) (leave func()) {
	select {
	case l <- struct{}{}:
		return sync.OnceFunc(func() { <-l })
	case <-ctx.Done():
		return func() {}
	}
}

// A container runs a single redis-server. A master gets a new container each time it starts.
type container struct {
	engine *engine
	id     string
	done   chan struct{}
	err    error // how it exited; valid once done is closed
}

// Run starts a container and waits until its port is open or it exits.
func (e *engine) Run(ctx context.Context, l masters.Launch) (masters.ServerProcess, error) {
	name := fmt.Sprintf("quorumlock-%d-%s-%08x", os.Getpid(), l.Master, rand.Uint32())
	id, err := e.start(ctx, name, l)
	if err != nil {
		err = errors.Join(err, e.remove(context.WithoutCancel(ctx), name))
		if isOpen(l.Addr) {
			err = fmt.Errorf("%w: %w", masters.ErrPortTaken, err)
		}
		return nil, err
	}
	c := &container{engine: e, id: id, done: make(chan struct{})}
	go c.wait()
	if err := c.awaitPort(ctx, l.Addr); err != nil {
		return nil, errors.Join(err, c.Kill(context.WithoutCancel(ctx)))
	}
	return c, nil
}

// start creates and starts a container and returns its ID. The engine requests deliberately ignore
// ctx, because canceling one would leave it unclear whether the container exists.
func (e *engine) start(ctx context.Context, name string, l masters.Launch) (id string, err error) {
	defer starts.enter(ctx)()
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	// Avoid the pool's RunWithOptions, which would spend a second waiting for the image's default
	// port, 6379, even though it is not published.
	created, err := e.pool.Client.CreateContainer(e.options(name, l))
	if err == nil {
		err = e.pool.Client.StartContainer(created.ID, nil)
	}
	if err != nil {
		return "", fmt.Errorf("start a container of image %s: %w", e.image, err)
	}
	return created.ID, nil
}

// options returns the container configuration for the server described by l.
func (e *engine) options(name string, l masters.Launch) docker.CreateContainerOptions {
	host, number, _ := net.SplitHostPort(l.Addr)
	port := docker.Port(number + "/tcp")
	// Bind to all interfaces, since a published port is not forwarded to the container's loopback
	// interface. Later arguments override earlier ones.
	args := slices.Concat(l.Args, []string{"--bind", "0.0.0.0", "--protected-mode", "no"})
	return docker.CreateContainerOptions{
		Name: name,
		Config: &docker.Config{
			Image:        e.image,
			Entrypoint:   []string{"redis-server"}, // bypass the image's entrypoint script
			Cmd:          args,
			Env:          l.Env,
			WorkingDir:   l.Dir,
			User:         e.user,
			Labels:       map[string]string{ownerLabel: child.Owner()},
			ExposedPorts: map[docker.Port]struct{}{port: {}},
		},
		HostConfig: &docker.HostConfig{
			PortBindings: map[docker.Port][]docker.PortBinding{port: {{HostIP: host, HostPort: number}}},
			Mounts:       []docker.HostMount{{Type: "bind", Source: l.Root, Target: l.Root}},
			UsernsMode:   e.usernsMode,
		},
	}
}

// awaitPort waits until the container's port is open on this machine or the container exits. An
// open port does not prove that the server is running, because the engine may accept connections on
// its behalf.
func (c *container) awaitPort(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, publishTimeout, masters.Unsupported(
		"the ports that Docker publishes are not reachable on this machine's 127.0.0.1 (run the harness on the engine's host, or install redis-server)"))
	defer cancel()
	return await.Until(ctx, 10*time.Millisecond, func() bool {
		select {
		case <-c.done:
			return true
		default:
			return isOpen(addr)
		}
	})
}

// isOpen reports whether addr accepts TCP connections.
func isOpen(addr string) bool {
	conn, err := net.DialTimeout("tcp", addr, time.Second)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// wait waits for the container to exit, records the result and closes c.done.
func (c *container) wait() {
	defer close(c.done)
	status, err := c.engine.slow.WaitContainer(c.id)
	if err == nil {
		err = fmt.Errorf("exit status %d", status)
	}
	c.err = err
}

func (c *container) Done() <-chan struct{} { return c.done }
func (c *container) Err() error            { return c.err }

func (c *container) Kill(ctx context.Context) error {
	if err := c.engine.remove(ctx, c.id); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	select {
	case <-c.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("container %.12s is still running after being removed: %w", c.id, ctx.Err())
	}
}

func (c *container) Stop(context.Context) error { return c.engine.pool.Client.PauseContainer(c.id) }

func (c *container) Continue(context.Context) error {
	return c.engine.pool.Client.UnpauseContainer(c.id)
}

func (c *container) Log() string {
	var text bytes.Buffer
	err := c.engine.pool.Client.Logs(docker.LogsOptions{
		Container: c.id, OutputStream: &text, ErrorStream: &text, Stdout: true, Stderr: true, Tail: "20",
	})
	if err != nil {
		fmt.Fprint(&text, err)
	}
	return text.String()
}

// remove kills a container as if by SIGKILL and deletes it along with its volumes. It succeeds only
// once the container is gone. It is not an error if the container does not exist.
func (e *engine) remove(ctx context.Context, container string) error {
	leave := removals.enter(ctx) // no timeout yet: a whole pool may be queued ahead of us
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	var conflict error // the latest 409, which explains a timeout
	// Retry on timeout. The engine occasionally never answers a removal request but answers the
	// next one immediately.
	for ; ; leave = removals.enter(ctx) {
		time.AfterFunc(maxSlotHold, leave)
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := e.slow.RemoveContainer(docker.RemoveContainerOptions{
			ID:            container,
			Force:         true,
			RemoveVolumes: true,
			Context:       attempt,
		})
		timedOut := attempt.Err() != nil
		cancel()
		leave()
		_, none := errors.AsType[*docker.NoSuchContainer](err)
		refusal, refused := errors.AsType[*docker.Error](err)
		switch {
		case none || err == nil:
			return nil
		case refused && refusal.Status == http.StatusConflict:
			// An earlier request's removal is in progress. It may still fail, so keep asking.
			conflict = err
			await.Sleep(ctx, conflictPause)
		case ctx.Err() != nil && conflict != nil:
			return fmt.Errorf("remove container %.12s: %w after %w", container, err, conflict)
		case !timedOut || ctx.Err() != nil:
			return fmt.Errorf("remove container %.12s: %w", container, err)
		}
	}
}

// RemoveAbandoned removes containers left behind by killed harness processes. The engine would
// otherwise keep them running.
func RemoveAbandoned(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, cleanTimeout)
	defer cancel()
	e, err := connectEngine()
	if err != nil {
		return err
	}
	all, err := e.containers(ctx)
	if err != nil {
		return fmt.Errorf("list containers left by killed runs: %w", err)
	}
	errs := make([]error, len(all))
	var removing sync.WaitGroup
	for i, c := range all {
		if child.HasEnded(c.Labels[ownerLabel]) {
			removing.Go(func() { errs[i] = e.remove(ctx, c.ID) })
		}
	}
	removing.Wait()
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if len(errs) == 0 {
		return nil
	}
	return fmt.Errorf("remove %d containers left by killed runs: %w", len(errs), errs[0])
}

// containers lists the containers started by any harness process, whether running or not.
func (e *engine) containers(ctx context.Context) ([]docker.APIContainers, error) {
	return e.slow.ListContainers(docker.ListContainersOptions{
		All: true, Filters: map[string][]string{"label": {ownerLabel}}, Context: ctx,
	})
}
