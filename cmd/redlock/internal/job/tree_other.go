//go:build unix && !linux

package job

import "syscall"

// On Unix systems other than Linux, a job is simply the command's process group.

func adoptOrphans(*syscall.SysProcAttr) bool { return false }

func inheritJob() bool { return false }

func descendants() []process { return nil }

func waitForChild(int) (c child, err error) {
	c.pid, err = syscall.Wait4(-1, &c.state, syscall.WNOHANG|syscall.WUNTRACED, nil)
	return c, err
}

func publishSignalCount(int) {}
