//go:build unix

package job

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// A terminal is the controlling terminal of the owner. The command has its own process group, so it must borrow the terminal to use it.
type terminal struct {
	fd     int // -1 if there is none
	owner  int // its process group
	lent   bool
	wanted bool // the command is stopped until it gets the terminal
}

func openTerminal() *terminal {
	fd, _ := syscall.Open("/dev/tty", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	owner, _ := unix.Getpgid(os.Getppid())
	return &terminal{fd: fd, owner: owner}
}

// ownerHas reports whether a descriptor is the terminal, and the owner is in its foreground.
func (t *terminal) ownerHas(fd int) bool {
	group, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	return err == nil && group == t.owner
}

// isInput reports whether the command needs the terminal from its start.
func (t *terminal) isInput() bool { return t.ownerHas(syscall.Stdin) }

// stopped handles a process of a group that a signal has stopped. Ctrl-Z has no effect, because the shell would go on waiting for the owner.
func (t *terminal) stopped(group int, by syscall.Signal) {
	t.wanted = t.wanted || by == syscall.SIGTTIN || by == syscall.SIGTTOU
	if t.lent {
		syscall.Kill(-group, syscall.SIGCONT)
	}
}

// serve lends the terminal to a group that waits for it, once the owner is in the foreground.
func (t *terminal) serve(group int) {
	if t.wanted && t.ownerHas(t.fd) {
		t.wanted, t.lent = false, true
		unix.IoctlSetPointerInt(t.fd, unix.TIOCSPGRP, group)
		syscall.Kill(-group, syscall.SIGCONT)
	}
}

// takeBack returns the terminal to the owner, and to the script that it may be a part of.
func (t *terminal) takeBack() {
	if t.lent {
		t.lent = false
		unix.IoctlSetPointerInt(max(t.fd, syscall.Stdin), unix.TIOCSPGRP, t.owner)
	}
}
