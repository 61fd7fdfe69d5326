package job

import (
	"cmp"
	"os"
	"strconv"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// waitForChild returns a child that has exited or stopped, and reaps it if it has exited. If no
// child has done either, c.pid is 0 or -1.
func waitForChild(command int) (c child, err error) {
	// Only peek at first, because reaping a process removes it from /proc.
	var info unix.Siginfo
	err = unix.Waitid(unix.P_ALL, 0, &info, unix.WEXITED|unix.WSTOPPED|unix.WNOHANG|unix.WNOWAIT, nil)
	pid := int((*childInfo)(unsafe.Pointer(&info)).pid)
	if pid == 0 {
		return c, err
	}
	session, _ := unix.Getsid(pid)
	if pid == command || pid == session {
		name, executed := readProgram(pid)
		c.isSetsid = name == "setsid"
		// setsid executes its program in a new session, or fails to do so. A program that turns
		// itself into a daemon, such as ssh-agent, starts a session too, but only forks.
		c.startedBySetsid = pid == session && (executed || c.isSetsid)
	}
	c.pid, err = syscall.Wait4(pid, &c.state, syscall.WNOHANG|syscall.WUNTRACED, nil)
	return c, err
}

// childInfo is the start of a siginfo_t for SIGCHLD. [unix.Siginfo] hides the process ID.
type childInfo struct {
	_   [3]int32
	_   [0]uintptr // the next field is in a union, which is aligned like a pointer
	pid int32
}

// readProgram returns a child's name, and whether it has executed a program since it was forked.
// Without /proc, it returns zero values.
func readProgram(pid int) (name string, executed bool) {
	const (
		flagsIndex = 6    // among the fields after the name; see proc_pid_stat(5)
		onlyForked = 0x40 // PF_FORKNOEXEC
	)
	text, _ := os.ReadFile("/proc/" + strconv.Itoa(idInProc(pid)) + "/stat")
	_, rest, _ := strings.Cut(string(text), "(")
	name, rest, _ = strings.CutLast(rest, ")")
	fields := strings.Fields(rest)
	if len(fields) <= flagsIndex {
		return "", false
	}
	flags, _ := strconv.ParseUint(fields[flagsIndex], 10, 32)
	return name, flags&onlyForked == 0
}

// idInProc returns the ID under which /proc lists a child. It differs from pid if /proc belongs to
// an outer PID namespace, as after unshare --pid.
func idInProc(pid int) int {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return pid
	}
	defer unix.Close(fd)
	text, _ := os.ReadFile("/proc/self/fdinfo/" + strconv.Itoa(fd))
	return cmp.Or(status(text).number("Pid", 0), pid)
}
