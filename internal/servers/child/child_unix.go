//go:build unix && !linux

package child

import (
	"bytes"
	"os/exec"
	"strconv"
	"syscall"
)

// dieWithParent is a no-op, because only Linux can kill a child when its parent exits.
func dieWithParent(*syscall.SysProcAttr) {}

// isStopped reports whether SIGSTOP has taken effect on a process. It asks ps, since there is no
// /proc to consult. If ps fails, as it may in a sandbox, isStopped assumes that the process has
// stopped, because SIGSTOP cannot be caught or ignored.
func isStopped(pid int) bool {
	state, err := exec.Command("ps", "-o", "state=", "-p", strconv.Itoa(pid)).Output()
	if err != nil {
		return true
	}
	return bytes.HasPrefix(bytes.TrimSpace(state), []byte("T"))
}

// isZombie always returns false, because zombies are detected only on Linux.
func isZombie(int) bool { return false }
