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

// A terminal is the owner's controlling terminal. Because the command runs in its own process
// group, it can use the terminal only by borrowing it, that is, by becoming the foreground group.
type terminal struct {
	fd     int // -1 if there is no terminal
	owner  int // the owner's process group
	lent   bool
	wanted bool // the command is stopped, waiting for the terminal
}

func openTerminal() *terminal {
	fd, _ := syscall.Open("/dev/tty", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	owner, _ := unix.Getpgid(os.Getppid())
	return &terminal{fd: fd, owner: owner}
}

// ownerInForeground reports whether fd refers to the terminal and the owner is in the foreground.
func (t *terminal) ownerInForeground(fd int) bool {
	group, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	return err == nil && group == t.owner
}

// neededAtStart reports whether the command needs the terminal from the start. It returns false if
// the output is a pipe, because a pager may need the terminal instead.
func (t *terminal) neededAtStart() bool {
	output, err := os.Stdout.Stat()
	return t.ownerInForeground(syscall.Stdin) && (err != nil || output.Mode()&os.ModeNamedPipe == 0)
}

// refuseStops prevents the terminal from stopping the owner. If a shell is waiting directly on the
// owner, the rest of the pipeline is also resumed after Ctrl-Z. Otherwise the job would block on a
// pipe while holding the lock.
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

// stopped is called when a signal stops a process in group. It records whether the process is
// waiting for the terminal. While the job has the terminal, it also resumes the group to undo
// Ctrl-Z, because the shell would just keep waiting for the owner.
func (t *terminal) stopped(group int, sig syscall.Signal) {
	t.wanted = t.wanted || sig == syscall.SIGTTIN || sig == syscall.SIGTTOU
	if t.lent {
		syscall.Kill(-group, syscall.SIGCONT)
	}
}

// findStopped finds and handles stopped processes in group that are not the keeper's children. The
// keeper cannot tell which signal stopped them. findStopped does nothing unless the job or the
// owner is in the foreground.
func (t *terminal) findStopped(group int) {
	inForeground := t.lent || t.ownerInForeground(t.fd)
	stoppedInGroup := func(p process) bool { return p.stopped && p.group == group }
	if inForeground && slices.ContainsFunc(descendants(), stoppedInGroup) {
		t.wanted = !t.lent
		t.stopped(group, 0)
	}
}

// lendIfWanted lends the terminal to group if the group is waiting for it and the owner is in the
// foreground.
func (t *terminal) lendIfWanted(group int) {
	if t.wanted && t.ownerInForeground(t.fd) {
		t.wanted, t.lent = false, true
		unix.IoctlSetPointerInt(t.fd, unix.TIOCSPGRP, group)
		syscall.Kill(-group, syscall.SIGCONT)
	}
}

// takeBack returns the terminal from the job to the owner's process group, which may include a
// calling script. If the owner was stopped, its shell has already reclaimed the terminal and would
// exit on losing it, so the terminal is left alone.
func (t *terminal) takeBack(group int) {
	if !t.lent {
		return
	}
	t.lent = false
	fd := max(t.fd, syscall.Stdin)
	foreground, _ := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	if foreground == group || syscall.Kill(-foreground, 0) == syscall.ESRCH ||
		slices.ContainsFunc(descendants(), func(p process) bool { return p.group == foreground }) {
		unix.IoctlSetPointerInt(fd, unix.TIOCSPGRP, t.owner)
	}
}
