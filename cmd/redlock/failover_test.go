//go:build unix

package main

import (
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
)

// promote makes the replica the master, and moves the endpoint to it.
func (m *managedRedis) promote() {
	m.do("REPLICAOF NO ONE", 1)
	m.endpoint.Redirect(m.fronts[1])
}

func TestCommandsWaitOutAFailoverAtStartup(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"run --wait=1m", "lead"} {
		for name, fault := range map[string]func(*managedRedis){
			"a replica":          func(m *managedRedis) { m.endpoint.Redirect(m.fronts[1]) },
			"closed connections": func(m *managedRedis) { m.kill(0) },
			"loading": func(m *managedRedis) {
				m.endpoint.Redirect(testnet.Serve(m.t, testnet.ReplyAlways("-LOADING Redis is loading the dataset in memory\r\n")))
			},
		} {
			t.Run(command+"/"+name, func(t *testing.T) {
				t.Parallel()
				m := startManaged(t)
				fault(m)
				p := startRedlockWith(t, func(cmd *exec.Cmd) { cmd.Stderr = cmd.Stdout }, m.env(),
					append(strings.Fields(command), "--key=k", longTTL, "echo", "started")...)
				p.skipTo("retrying")
				m.promote()
				p.skipTo("started")
				p.wait().assertExit(t, 0)
			})
		}
	}
}

// skipTo reads the output up to a line that contains a text.
func (p *process) skipTo(text string) {
	p.t.Helper()
	var output string
	for !strings.Contains(output, text) {
		line, ok := p.nextLine()
		if output += line + "\n"; !ok {
			p.t.Fatalf("the output does not contain %q:\n%s", text, output)
		}
	}
}

func TestRunRefusesAReplicaThatOutlastsItsWait(t *testing.T) {
	t.Parallel()
	m := startManaged(t)
	for _, wait := range []string{"--wait=0", "--wait=1s"} {
		execute(envWith(m.fronts[1]), "run", "--key=k", wait, "true").assertExit(t, exitUnfit, "is a replica")
	}
}

func TestLeaderKeepsItsLockThroughAFailover(t *testing.T) {
	t.Parallel()
	for _, hidden := range []string{"", "run_id uptime_in_seconds role"} {
		t.Run(hidden, func(t *testing.T) {
			t.Parallel()
			m := startManaged(t, strings.Fields(hidden)...)
			leader := startRedlock(t, m.env(), "lead", "--key=k", "--ttl=15s", testBinary(t), "child:polite")
			leader.requireLine("started")
			m.waitUntilHeld("k")
			m.do("REPLICAOF NO ONE", 1)
			m.replicate(0, 1)
			m.do("CONFIG RESETSTAT", 0)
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
