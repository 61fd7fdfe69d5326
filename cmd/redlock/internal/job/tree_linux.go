package job

import (
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// adoptOrphans makes this process the subreaper for its orphaned descendants and reports whether it
// succeeded. It also arranges for the child to be killed when this process dies.
func adoptOrphans(child *syscall.SysProcAttr) bool {
	child.Pdeathsig = syscall.SIGKILL
	return unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == nil
}

// inheritJob arranges for the job to be reparented to this process if the keeper is killed. It does
// nothing and returns false if this process already has children, as it may when a script execs it,
// because they would be indistinguishable from the job.
func inheritJob() bool {
	return unix.Waitid(unix.P_ALL, 0, nil, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil) == unix.ECHILD &&
		unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == nil
}

// descendants returns the descendants of this process, or nil if /proc is unavailable.
func descendants() (found []process) {
	self := readStatus("self")
	// level is positive if /proc shows the IDs of an outer PID namespace, as after unshare --pid.
	level := len(self.field("NSpid")) - 1
	children := map[int][]status{}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		if _, err := strconv.Atoi(entry.Name()); err == nil {
			s := readStatus(entry.Name())
			if parent := s.number("PPid", 0); parent > 0 {
				children[parent] = append(children[parent], s)
			}
		}
	}
	queue := children[self.number("Pid", 0)]
	for len(queue) > 0 {
		s := queue[0]
		pid := s.number("Pid", 0)
		if level > 0 {
			pid = s.number("NSpid", level)
		}
		if group, err := unix.Getpgid(pid); pid > 0 && err == nil {
			stopped := strings.Contains(string(s), "\nState:\tT")
			found = append(found, process{pid, group, stopped})
		}
		queue = append(queue[1:], children[s.number("Pid", 0)]...)
	}
	return found
}

// A status holds the contents of /proc/PID/status; see proc(5). It is empty if the process no
// longer exists.
type status string

func readStatus(pid string) status {
	text, _ := os.ReadFile("/proc/" + pid + "/status")
	return status(text)
}

func (s status) field(name string) []string {
	_, rest, _ := strings.Cut(string(s), "\n"+name+":")
	line, _, _ := strings.Cut(rest, "\n")
	return strings.Fields(line)
}

// number returns the integer at the given index of the named field, or 0 if there is none.
func (s status) number(name string, index int) (n int) {
	if words := s.field(name); index < len(words) {
		n, _ = strconv.Atoi(words[index])
	}
	return n
}
