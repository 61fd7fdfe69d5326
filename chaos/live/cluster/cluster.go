// Package cluster is plumbing of the chaos harness: it runs the servers of locks that do not use
// Redis, and injects faults into them. Each server is a process of another program: `peers serve`
// of the module chaos/peers, whose package servers has the protocol.
//
// A [Pool] starts clusters, and keeps those without a fault for the next run.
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

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/await"
)

// A System is a kind of server.
type System struct {
	Name    string
	Command string // the program that runs one server, for a shell
	Servers int    // of a cluster
}

// serverTimeout bounds the start of each server, each reply, and the election of a leader. A busy machine needs much of it.
const serverTimeout = time.Minute

// A Cluster has the servers of one run.
type Cluster struct {
	Servers []*Server
	Lock    string // a name that no other run uses

	runs  int
	ports []io.Closer // their reservations
}

// start starts the servers of an empty cluster in parallel, because they may wait for each other.
func (c *Cluster) start(ctx context.Context, system System, folder *masters.Folder) error {
	var addrs []string
	for range 2 * system.Servers {
		addr, reservation, err := masters.ReservePort()
		if err != nil {
			return err
		}
		addrs, c.ports = append(addrs, addr), append(c.ports, reservation)
	}
	clients, peers := addrs[:system.Servers], strings.Join(addrs[system.Servers:], ",")
	for i, addr := range clients {
		server, err := folder.NewServer(masters.Name(i), addr)
		if err != nil {
			return err
		}
		s := &Server{Server: server, system: system, args: []string{"--index", strconv.Itoa(i), "--client", addr, "--peers", peers}}
		if folder.ClockLibrary != "" {
			s.env = s.Clock.Env(folder.ClockLibrary)
		}
		c.Servers = append(c.Servers, s)
		// PostgreSQL runs as a user of its own, and must be able to enter the folders.
		if err := errors.Join(os.Chmod(folder.Path, 0o755), os.Chmod(s.Dir, 0o755)); err != nil {
			return err
		}
	}
	return await.All(ctx, len(c.Servers), func(ctx context.Context, i int) error { return c.Servers[i].start(ctx) })
}

// Leader waits until one of the servers leads the others, and returns it.
func (c *Cluster) Leader(ctx context.Context) (*Server, error) {
	if len(c.Servers) == 1 {
		return nil, masters.Unsupported("%s has one server, and no leader", c.Servers[0].system.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	var leader int
	if err := await.Until(ctx, 10*time.Millisecond, func() bool {
		leader = slices.IndexFunc(c.Servers, (*Server).leads)
		return leader >= 0
	}); err != nil {
		return nil, fmt.Errorf("no server of %s leads the others: %w", c.Servers[0].system.Name, err)
	}
	return c.Servers[leader], nil
}

// Close ends the servers, and frees their ports. The pool calls it.
func (c *Cluster) Close() error {
	return errors.Join(await.Each(c.Servers, (*Server).Close), await.Each(c.ports, io.Closer.Close))
}
