//go:build unix

package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumlock/quorumlock/chaos/internal/live/cluster"
	"github.com/quorumlock/quorumlock/chaos/peers/internal/locks"
	"github.com/quorumlock/quorumlock/chaos/peers/internal/servers"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
)

// "peers serve" runs one server of etcd, PostgreSQL or ZooKeeper for the harness. If that server stops
// by itself, the program must fail, so that the harness notices. Server.Ended returns nil while the
// program is running.

// startClusterOf starts the servers of the named lock.
func startClusterOf(t *testing.T, lock string) *cluster.Cluster {
	t.Helper()
	kind, err := locks.ByName(lock)
	require.NoError(t, err)
	needServers(t, kind)
	return startCluster(t, kind)
}

func TestServeFailsIfItsEtcdMemberIsRemoved(t *testing.T) {
	t.Parallel()
	c := startClusterOf(t, "etcd")
	// The client asks the first of the three members to remove the last one.
	member := c.Servers[2]
	client, err := clientv3.New(clientv3.Config{Endpoints: addrsOf(c)[:1]})
	require.NoError(t, err)
	defer client.Close()
	ctx := testenv.Bounded(t)
	status, err := client.Status(ctx, member.Addr())
	require.NoError(t, err)

	testenv.Eventually(t, "the removed member exits", func() bool {
		// A cluster refuses the request in its first seconds, and may never reply during the removal.
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		client.MemberRemove(ctx, status.Header.MemberId)
		return member.Ended() != nil
	})

	require.ErrorContains(t, member.Ended(), "exit status 1")
}

func TestServeFailsIfPostgreSQLExits(t *testing.T) {
	t.Parallel()
	server := startClusterOf(t, "postgres-row").Servers[0]
	pidFile, err := os.ReadFile(filepath.Join(server.Dir, "data", "postmaster.pid"))
	require.NoError(t, err)
	var pid int
	_, err = fmt.Sscan(string(pidFile), &pid)
	require.NoError(t, err)

	// SIGQUIT makes PostgreSQL shut down immediately.
	require.NoError(t, syscall.Kill(pid, syscall.SIGQUIT))
	testenv.Eventually(t, "the program exits when a client connects", func() bool {
		if conn, err := net.Dial("tcp", server.Addr()); err == nil {
			conn.Close()
		}
		return server.Ended() != nil
	})

	require.ErrorContains(t, server.Ended(), "exit status 1")
}

// Two fakes stand in for ZooKeeper: a script is its process, and a mock server answers on its port so
// that Run considers it ready.
func TestRunFailsIfZooKeeperExitsWithStatusZero(t *testing.T) {
	// The script replaces the JVM, and exits when the file java.running is removed.
	const script = "#!/bin/sh\nwhile [ -e \"$0.running\" ]; do sleep 0.1; done\n"
	dir := t.TempDir()
	java := filepath.Join(dir, "java")
	require.NoError(t, os.WriteFile(java, []byte(script), 0o700))
	require.NoError(t, os.WriteFile(java+".running", nil, 0o600))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))

	kind, err := servers.ByName("zookeeper")
	require.NoError(t, err)
	config := servers.Config{Dir: dir, Client: startMockZooKeeper(t)}
	stopJavaOnceReady := func(e servers.Event) {
		if e["ready"] {
			require.NoError(t, os.Remove(java+".running"))
		}
	}

	err = kind.Run(testenv.Bounded(t), config, stopJavaOnceReady)

	require.ErrorContains(t, err, "ZooKeeper exited: exit status 0")
}

// startMockZooKeeper returns the address of a server that always replies that it is the leader.
func startMockZooKeeper(t *testing.T) string {
	t.Helper()
	return testnet.Serve(t, func(conn net.Conn) {
		io.CopyN(io.Discard, conn, int64(len("mntr"))) // ZooKeeper's status command
		io.WriteString(conn, "zk_server_state\tleader\n")
	})
}
