package child

import (
	"bytes"
	"fmt"
	"os"
	"syscall"
)

// dieWithParent arranges for the kernel to kill the child when the thread that started it exits.
// That thread must therefore outlive the child; see start.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

// isStopped reports whether SIGSTOP has taken effect on a process.
func isStopped(pid int) bool { return state(pid) == 'T' }

// isZombie reports whether a process has exited but has not yet been reaped by its parent.
func isZombie(pid int) bool { return state(pid) == 'Z' }

// state returns the one-letter state of a process, or 0 if there is no such process. In the stat
// file, the state follows the command name, which is parenthesized and may contain any character.
// See proc(5).
func state(pid int) byte {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0
	}
	afterName := stat[bytes.LastIndexByte(stat, ')')+1:]
	if _, fields, ok := bytes.Cut(afterName, []byte(" ")); ok && len(fields) > 0 {
		return fields[0]
	}
	return 0
}
