// Package cluster runs the servers behind non-Redis locks and injects faults into them. It is an
// implementation detail of the chaos harness.
//
// Each server is a separate process running "peers serve" from the chaos/peers module, whose
// servers package defines the protocol. A [Pool] starts clusters and reuses those that have not had
// a fault injected.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// A System describes a server product and how to run it.
type System struct {
	Name    string
	Command string // shell command that runs one server
	Servers int    // number of servers per cluster
}

// serverTimeout limits the wait for a server to start, for each reply, and for a leader election. A
// busy machine can use up much of it.
const serverTimeout = time.Minute

// A Cluster is the set of servers used by one run.
type Cluster struct {
	Servers []*Server
	Lock    string // lock name, unique to the run

	runs  int         // number of times the cluster was taken from the pool
	ports []io.Closer // port reservations
}

// start populates an empty cluster. It starts the servers in parallel because they may wait for
// each other.
func (c *Cluster) start(ctx context.Context, system System, folder *masters.Folder) error {
	var addrs []string
	for range 2 * system.Servers { // each server has a client port and a peer port
		addr, reservation, err := masters.ReservePort()
		if err != nil {
			return err
		}
		addrs = append(addrs, addr)
		c.ports = append(c.ports, reservation)
	}
	clients := addrs[:system.Servers]
	peers := strings.Join(addrs[system.Servers:], ",")
	for i, addr := range clients {
		server, err := folder.NewServer(masters.Name(i), addr)
		if err != nil {
			return err
		}
		args := []string{"--index", strconv.Itoa(i), "--client", addr, "--peers", peers}
		s := &Server{Server: server, system: system, args: args}
		if folder.ClockLibrary != "" {
			s.env = s.Clock.Env(folder.ClockLibrary)
		}
		c.Servers = append(c.Servers, s)
		// PostgreSQL runs as a separate user, which needs access to these folders.
		if err := errors.Join(os.Chmod(folder.Path, 0o755), os.Chmod(s.Dir, 0o755)); err != nil {
			return err
		}
	}
	starts, ctx := errgroup.WithContext(ctx)
	for _, s := range c.Servers {
		starts.Go(func() error { return s.start(ctx) })
	}
	return starts.Wait()
}

// Leader waits until the cluster has a leader and returns it. A single server has no leader, and
// the error then wraps [masters.ErrUnsupported].
func (c *Cluster) Leader(ctx context.Context) (*Server, error) {
	if len(c.Servers) == 1 {
		return nil, masters.Unsupported("%s has only one server, so it has no leader", c.Servers[0].system.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	var leader int
	if err := await.Until(ctx, 10*time.Millisecond, func() bool {
		leader = slices.IndexFunc(c.Servers, (*Server).leads)
		return leader >= 0
	}); err != nil {
		return nil, fmt.Errorf("%s has no leader: %w", c.Servers[0].system.Name, err)
	}
	return c.Servers[leader], nil
}

// Close terminates the servers and releases their ports. It is called by the pool.
func (c *Cluster) Close() error {
	return errors.Join(await.Each(c.Servers, (*Server).Close), await.Each(c.ports, io.Closer.Close))
}
