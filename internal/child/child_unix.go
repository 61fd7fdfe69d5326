//go:build unix && !linux

package child

import "syscall"

// dieWithParent is a no-op, because only Linux can kill a child when its parent exits.
func dieWithParent(*syscall.SysProcAttr) {}

// isStopped assumes that SIGSTOP has taken effect, since there is no /proc to consult.
func isStopped(int) bool { return true }

func isZombie(int) bool { return false }
