package job

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// poolScript is a command with one child process. Both survive SIGTERM, and record it in the file $LOG. The command
// exits on SIGUSR1. The child prints its process ID once both have set their traps.
const poolScript = `
	trap 'echo command >>"$LOG"' TERM
	trap 'exit 7' USR1
	trap '' INT
	sh -c 'trap "echo child >>\"$LOG\"" TERM; echo $$; while :; do sleep 0.02; done' 2>/dev/null &
	while :; do wait; done`

// A pool is a job that runs poolScript.
type pool struct {
	*Job
	t   *testing.T
	log string
}

func startPool(t *testing.T) pool {
	log := filepath.Join(t.TempDir(), "log")
	t.Setenv("LOG", log)
	j, _ := startScript(t, poolScript, superviseDaemons)
	return pool{j, t, log}
}

// sigterms returns how often the command or the child has handled SIGTERM.
func (p pool) sigterms(process string) int {
	text, _ := os.ReadFile(p.log)
	return strings.Count(string(text), process)
}

func (p pool) awaitSIGTERMs(process string, n int) {
	p.t.Helper()
	testenv.Eventually(p.t, fmt.Sprint("the ", process, " has handled SIGTERM"), func() bool { return p.sigterms(process) >= n })
}

func TestTerminateCommandGivesALeftoverExactlyOneSIGTERM(t *testing.T) {
	tests := map[string]struct {
		next            func(pool) // runs after the command has handled the first SIGTERM
		wantWhileWaited int        // the child's SIGTERMs before the command exits
	}{
		"one stop": {next: func(pool) {}},
		"a second stop": {next: func(p pool) {
			p.TerminateCommand()
			p.awaitSIGTERMs("command", 2)
		}},
		"SIGINT to the whole job": {next: func(p pool) { p.Signal(syscall.SIGINT) }},
		"SIGTERM to the whole job": {wantWhileWaited: 1, next: func(p pool) {
			p.Signal(syscall.SIGTERM)
			p.awaitSIGTERMs("child", 1)
		}},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			p := startPool(t)
			p.TerminateCommand()
			p.awaitSIGTERMs("command", 1)
			tt.next(p)
			assert.Equal(t, tt.wantWhileWaited, p.sigterms("child"), "while the command runs")

			p.Signal(syscall.SIGUSR1)
			p.awaitSIGTERMs("child", 1)
			receive(t, p.Leftovers) // the keeper has sent every signal that it owes
			p.KillAfter(0)

			assert.Equal(t, Result{Status: 7, Killed: true}, receive(t, p.Done))
			assert.Equal(t, 1, p.sigterms("child"))
		})
	}
}

// In some shapes, the command has already exited. In the others, it has no trap, so it dies at once.
func TestTerminateCommandStopsAJobOfAnyShape(t *testing.T) {
	for shape, text := range shapes {
		t.Run(shape, func(t *testing.T) {
			j, worker := startScript(t, text, superviseDaemons)
			stopWorker(t, worker)

			j.TerminateCommand()

			assert.False(t, receive(t, j.Done).Killed, "Killed")
			assert.False(t, isRunning(worker), "the worker is still running")
		})
	}
}

func TestTerminateCommandReachesALeftoverThatWasReported(t *testing.T) {
	j, _ := startScript(t, shapes["daemon"], superviseDaemons)
	receive(t, j.Leftovers)

	j.TerminateCommand()

	assert.Equal(t, Result{Status: 7}, receive(t, j.Done))
}

func TestTerminateCommandSignalsTheWholeJobOfAnotherUser(t *testing.T) {
	cmd := exec.Command("sleep", "600")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	require.NoError(t, cmd.Start())
	defer killChildren(t)
	var terminated []int
	defer func() { kill = syscall.Kill }()
	kill = func(target int, s syscall.Signal) error {
		if s == syscall.SIGTERM {
			terminated = append(terminated, target)
		}
		return syscall.EPERM
	}
	var reports bytes.Buffer
	k := &keeper{reports: json.NewEncoder(&reports), terminal: noTerminal(), pid: cmd.Process.Pid}

	k.terminateCommand()

	assert.Equal(t, []int{k.pid, -k.pid}, terminated, "want the command, and then its group")
	assert.True(t, k.foreign, "the owner must learn that the job may survive")
	assert.False(t, k.owesSIGTERM)
}
