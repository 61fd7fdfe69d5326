//go:build unix

package job

import (
	"bytes"
	"encoding/json"
	"io"
	"os/exec"
	"syscall"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

// signalRefusingGroup signals a job whose group refuses signals as long as it exists, as on macOS a
// group of zombies or of another user does. It returns whether the keeper has warned its owner.
func signalRefusingGroup(t *testing.T, script string) (warned bool) {
	cmd := exec.Command("sh", "-c", script)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	output, err := cmd.StdoutPipe()
	testenv.NoError(t, err)
	testenv.NoError(t, cmd.Start())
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
	k := &keeper{reports: json.NewEncoder(&reports), terminal: &terminal{fd: -1}, pid: cmd.Process.Pid}
	k.signal(syscall.SIGTERM)
	return reports.Len() > 0
}

func TestSignalDoesNotMistakeZombiesForAnotherUser(t *testing.T) {
	if signalRefusingGroup(t, "exit") {
		t.Error("the keeper warns of a command that has ended")
	}
}

func TestSignalWarnsOfAGroupThatKeepsRefusing(t *testing.T) {
	if !signalRefusingGroup(t, "exec sleep 600 >&-") {
		t.Error("the keeper does not warn")
	}
}
