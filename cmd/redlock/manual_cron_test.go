//go:build long && unix

package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testnet"
)

// Two machines start the guide's cron line during an outage that ends before its --wait of 15 s does. One of them
// then runs the job. The other skips it with status 0.
func TestDocumentedCronLineRunsTheJobOnceAfterAnOutage(t *testing.T) {
	t.Parallel()
	outages := map[string]outage{
		"late master":     lateMaster,
		"stalled master":  stalledMaster,
		"late sidecar":    lateSidecar,
		"moving endpoint": movingEndpoint,
		"late promotion":  latePromotion,
	}
	for name, beginOutage := range outages {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addr, endOutage := beginOutage(t, startServers(t, 2))
			log := filepath.Join(t.TempDir(), "log")

			// Drop the word "redlock", and substitute the test's master and a job that logs each of its runs.
			args := strings.Fields(documentedCronLine(t))[1:]
			for i, arg := range args {
				switch arg {
				case "/etc/redlock/masters":
					args[i] = fileWith(t, addr)
				case "/usr/local/bin/report":
					args[i] = programWith(t, "echo ran >>'"+log+"'\n")
				}
			}

			machines := []*process{startRedlock(t, os.Environ(), args...), startRedlock(t, os.Environ(), args...)}
			time.Sleep(3 * time.Second)
			endOutage()

			for _, p := range machines {
				p.wait().assertExit(t, 0)
			}

			assertFile(t, log, "ran\n")
		})
	}
}

// An outage makes the master at addr unusable, until the test calls end.
type outage func(t *testing.T, c *cluster) (addr string, end func())

// lateMaster is down, and then restarts.
func lateMaster(t *testing.T, c *cluster) (string, func()) {
	c.killMaster(0)
	return c.masters[0].Addr(), func() { require.NoError(t, c.masters[0].Restart(bounded(t))) }
}

// stalledMaster accepts connections, but does not answer until it resumes.
func stalledMaster(t *testing.T, c *cluster) (string, func()) {
	_, err := c.masters[0].Pause(bounded(t))
	require.NoError(t, err)
	return c.masters[0].Addr(), func() {
		// A shorter stall would only delay a reply. The startup check gives up after two timeouts, which do not
		// count toward --wait, and the first attempt fails after a third.
		time.Sleep(3 * longTimeout)
		require.NoError(t, c.masters[0].Resume(bounded(t)))
	}
}

// lateSidecar accepts connections, and closes them until it can reach the master.
func lateSidecar(t *testing.T, c *cluster) (string, func()) {
	var ready atomic.Bool
	addr := testnet.Serve(t, func(conn net.Conn) {
		if ready.Load() {
			testnet.RelayTo(c.masters[0].Addr())(conn)
		}
		conn.Close()
	})
	return addr, func() { ready.Store(true) }
}

// movingEndpoint leads to a master that has died, and then to the server that replaces it.
func movingEndpoint(t *testing.T, c *cluster) (string, func()) {
	var current atomic.Int32
	c.killMaster(0)
	addr := testnet.Serve(t, func(conn net.Conn) {
		testnet.RelayTo(c.masters[current.Load()].Addr())(conn)
		conn.Close()
	})
	return addr, func() { current.Store(1) }
}

// latePromotion makes the master a replica, as the server behind an endpoint is during a failover.
func latePromotion(_ *testing.T, c *cluster) (string, func()) {
	c.onMaster(0).do("REPLICAOF " + hostAndPort(c.masters[1].Addr()))
	return c.masters[0].Addr(), func() { c.onMaster(0).do("REPLICAOF NO ONE") }
}
