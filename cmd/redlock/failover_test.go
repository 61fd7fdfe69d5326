//go:build unix

package main

import (
	"strings"
	"syscall"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
)

// promote makes the replica the master, and moves the endpoint to it.
func (m *managedRedis) promote() {
	m.onMaster(1).do("REPLICAOF NO ONE")
	m.endpoint.Redirect(m.fronts[1])
}

func TestCommandsWaitOutAFailoverAtStartup(t *testing.T) {
	t.Parallel()
	const loading = "-LOADING Redis is loading the dataset in memory\r\n"

	faults := map[string]func(*managedRedis){
		"a replica":          func(m *managedRedis) { m.endpoint.Redirect(m.fronts[1]) },
		"closed connections": func(m *managedRedis) { m.killMaster(0) },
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
		got := execute(envWith(m.fronts[1]), "run", "--key=k", wait, "true")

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
			leader := startRedlock(t, m.env(), "lead", "--key=k", "--ttl=15s", testBinary(t), "child:polite")
			leader.requireLine("started")
			m.waitUntilHeld("k")

			// The servers swap roles, but the endpoint moves only after an extension has failed.
			m.onMaster(1).do("REPLICAOF NO ONE")
			m.replicate(0, 1)
			m.onMaster(0).do("CONFIG RESETSTAT")
			eventually(t, "the former master has refused an extension", func() bool {
				return strings.Contains(m.masters[0].Client().Info(bounded(t), "errorstats").Val(), "errorstat_")
			})
			m.promote()

			m.awaitExtension("k", 1)
			leader.signal(syscall.SIGTERM)

			leader.wait().assertExit(t, 0)
		})
	}
}
