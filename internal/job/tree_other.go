//go:build unix && !linux

package job

import "syscall"

// On these systems, the job is the command's process group.

func adoptOrphans(*syscall.SysProcAttr) bool { return false }

func descendants() map[int]int { return nil }
