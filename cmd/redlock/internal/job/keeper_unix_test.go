//go:build unix

package job

import (
	"bytes"
	"encoding/json"
	"io"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// noTerminal returns the terminal of a keeper that has none.
func noTerminal() *terminal { return &terminal{fd: -1} }

// signalRefusingGroup runs a script until it closes its output, makes a keeper signal it, and returns the keeper's
// reports to its owner. The script's process group refuses signals with EPERM, as macOS does both for zombies and
// for another user's processes.
func signalRefusingGroup(t *testing.T, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-c", script)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	output, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	defer cmd.Wait()
	defer cmd.Process.Kill()
	io.Copy(io.Discard, output)

	defer func() { kill = syscall.Kill }()
	kill = func(target int, _ syscall.Signal) error {
		if err := syscall.Kill(target, 0); err != nil {
			return err
		}
		return syscall.EPERM
	}

	var reports bytes.Buffer
	k := &keeper{reports: json.NewEncoder(&reports), terminal: noTerminal(), pid: cmd.Process.Pid}
	k.signal(syscall.SIGTERM)
	return reports.String()
}

func TestSignalDoesNotMistakeZombiesForAnotherUser(t *testing.T) {
	reports := signalRefusingGroup(t, "exit")

	assert.Empty(t, reports, "the keeper must not warn about a command that has exited")
}

func TestSignalWarnsOfAGroupThatKeepsRefusing(t *testing.T) {
	reports := signalRefusingGroup(t, "exec sleep 600 >&-")

	assert.NotEmpty(t, reports, "the keeper must warn about a command that it cannot signal")
}
