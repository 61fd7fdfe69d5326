//go:build long && unix

package main

import (
	"strings"
	"syscall"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testing/testnet"
)

// These tests imitate a managed Redis service with two servers, a primary and a standby that replicates it.
// Clients connect to one endpoint, which forwards to either server's address in m.fronts.

// promote makes the replica the master, and moves the endpoint to it.
func (m *managedRedis) promote() {
	m.onMaster(standby).do("REPLICAOF NO ONE")
	m.endpoint.Redirect(m.fronts[standby])
}

func TestCommandsWaitOutAFailoverAtStartup(t *testing.T) {
	t.Parallel()
	const loading = "-LOADING Redis is loading the dataset in memory\r\n"

	faults := map[string]func(*managedRedis){
		"a replica":          func(m *managedRedis) { m.endpoint.Redirect(m.fronts[standby]) },
		"closed connections": func(m *managedRedis) { m.killMaster(primary) },
		"loading": func(m *managedRedis) {
			m.endpoint.Redirect(testnet.Serve(m.t, testnet.ReplyAlways(loading)))
		},
	}
	for _, command := range []string{"run --wait=1m", "lead"} {
		for name, fault := range faults {
			t.Run(command+"/"+name, func(t *testing.T) {
				t.Parallel()
				m := startManaged(t)
				fault(m)
				args := append(strings.Fields(command), "--key=k", longTTL, "echo", "started")

				// The failover completes only after the command has run into the fault. skipTo fails the test
				// if the output ends without its text.
				p := startRedlockWith(t, mergeOutput, m.env(), args...)
				p.skipTo("retrying")
				m.promote()

				p.skipTo("started")
				p.wait().assertExit(t, 0)
			})
		}
	}
}

func TestRunRefusesAReplicaThatOutlastsItsWait(t *testing.T) {
	t.Parallel()
	m := startManaged(t)

	for _, wait := range []string{"--wait=0", "--wait=1s"} {
		got := execute(envWith(m.fronts[standby]), "run", "--key=k", wait, "true")

		got.assertExit(t, exitUnfit, "is a replica")
	}
}

func TestLeaderKeepsItsLockThroughAFailover(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name         string
		hiddenFields []string
	}{
		{name: "complete INFO"},
		{name: "INFO hides the server's identity", hiddenFields: []string{"run_id", "uptime_in_seconds", "role"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			m := startManaged(t, tt.hiddenFields...)
			leader := startRedlock(t, m.env(), "lead", "--key=k", "--ttl=15s", testBinary(t), politeJob)
			leader.requireLine("started")
			m.waitUntilHeld("k")

			// The servers swap roles, but the endpoint moves only after an extension has failed.
			m.onMaster(standby).do("REPLICAOF NO ONE")
			m.replicate(primary, standby)
			// After this reset, an error in the statistics comes from the leader's next extension.
			m.onMaster(primary).do("CONFIG RESETSTAT")
			eventually(t, "the former master has refused an extension", func() bool {
				return strings.Contains(m.masters[primary].Client().Info(bounded(t), "errorstats").Val(), "errorstat_")
			})
			m.promote()

			// An extension on the new master shows that the leader still holds the lock.
			m.awaitExtension("k", standby)
			leader.signal(syscall.SIGTERM)

			leader.wait().assertExit(t, 0)
		})
	}
}
