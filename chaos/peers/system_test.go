//go:build unix

package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/live/cluster"
	"github.com/quorumlock/quorumlock/chaos/peers/internal/locks"
	"github.com/quorumlock/quorumlock/chaos/peers/internal/servers"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// startServers starts the servers that a lock needs, and returns their addresses.
func startServers(t *testing.T, kind locks.Kind) (addrs []string) {
	if kind.Servers != "redis" {
		return addrsOf(startCluster(t, kind))
	}

	all, err := masters.Start(t.Context(), masters.Config{Kind: masters.Process, N: 5, Dir: t.TempDir()})
	require.NoError(t, err)
	for _, m := range all {
		t.Cleanup(func() { require.NoError(t, m.Close()) })
		addrs = append(addrs, "redis://"+m.Addr())
	}
	return addrs
}

// startCluster starts the servers of a lock that does not use Redis.
func startCluster(t *testing.T, kind locks.Kind) *cluster.Cluster {
	pool := newPool(t, kind)
	c, err := pool.Take(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pool.Return(c)) })
	return c
}

func TestVersionNamesTheServer(t *testing.T) {
	for _, system := range servers.All() {
		t.Run(system.Name, func(t *testing.T) {
			version, err := system.Version()
			if err != nil {
				testenv.Missing(t, fmt.Sprintf("%s: %v", system.Name, err))
			}

			assert.Regexp(t, `^(etcd|ZooKeeper|PostgreSQL) \d+\.\d+`, version)
		})
	}
}

// needServers skips the test unless this machine can run the servers of a lock.
func needServers(t *testing.T, kind locks.Kind) {
	if kind.Servers == "redis" {
		testenv.RedisServer(t)
		return
	}
	system, err := servers.ByName(kind.Servers)
	require.NoError(t, err)
	if _, err := system.Version(); err != nil {
		testenv.Missing(t, fmt.Sprintf("%s: %v", system.Name, err))
	}
}

// newPool returns a pool of the clusters that a lock needs, and closes it after the test.
func newPool(t *testing.T, kind locks.Kind) *cluster.Pool {
	p := cluster.NewPool(cluster.System{
		Name: kind.Servers, Command: command("serve", kind.Servers), Servers: kind.Count,
	})
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	return p
}

// command returns the shell command that runs this test binary as the program.
func command(args ...string) string {
	return fmt.Sprintf("env %s=1 '%s' %s", programVar, os.Args[0], strings.Join(args, " "))
}

// addrsOf returns the addresses of a cluster's servers.
func addrsOf(c *cluster.Cluster) (addrs []string) {
	for _, s := range c.Servers {
		addrs = append(addrs, s.Addr())
	}
	return addrs
}
