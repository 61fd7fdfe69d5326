//go:build unix

package job

import (
	"os"
	"os/signal"
	"slices"
	"sync"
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

// isInput reports whether the command needs the terminal from its start. If its output is a pipe, a pager may need it instead.
func (t *terminal) isInput() bool {
	output, err := os.Stdout.Stat()
	return t.ownerHas(syscall.Stdin) && (err != nil || output.Mode()&os.ModeNamedPipe == 0)
}

// refuseStops keeps the terminal from stopping the owner. If a shell waits for the owner itself, the rest of its pipeline goes on after
// Ctrl-Z too. Otherwise the job would block on a pipe, and keep the lock.
var refuseStops = sync.OnceFunc(func() {
	signal.Ignore(syscall.SIGTTIN, syscall.SIGTTOU)
	typed := make(chan os.Signal, 1)
	signal.Notify(typed, syscall.SIGTSTP)
	go func() {
		for range typed {
			own, _ := unix.Getpgid(0)
			if parents, _ := unix.Getpgid(os.Getppid()); parents != own {
				syscall.Kill(0, syscall.SIGCONT)
			}
		}
	}()
})

// stopped handles a process of a group that a signal has stopped. Ctrl-Z has no effect, because the shell would go on waiting for the owner.
func (t *terminal) stopped(group int, by syscall.Signal) {
	t.wanted = t.wanted || by == syscall.SIGTTIN || by == syscall.SIGTTOU
	if t.lent {
		syscall.Kill(-group, syscall.SIGCONT)
	}
}

// findStopped handles the stopped processes of a group that are not children of the keeper. Their signal is unknown.
func (t *terminal) findStopped(group int) {
	if (t.lent || t.ownerHas(t.fd)) && slices.ContainsFunc(descendants(), func(p process) bool { return p.stopped && p.group == group }) {
		t.wanted = !t.lent
		t.stopped(group, 0)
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

// takeBack returns the terminal from the job to the owner, and to the script that it may be a part of. If the owner was stopped, its shell
// has the terminal by now, and would exit without it.
func (t *terminal) takeBack(group int) {
	if !t.lent {
		return
	}
	t.lent = false
	fd := max(t.fd, syscall.Stdin)
	front, _ := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	if front == group || syscall.Kill(-front, 0) == syscall.ESRCH ||
		slices.ContainsFunc(descendants(), func(p process) bool { return p.group == front }) {
		unix.IoctlSetPointerInt(fd, unix.TIOCSPGRP, t.owner)
	}
}
