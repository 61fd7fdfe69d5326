//go:build unix

package job

import (
	"cmp"
	"context"
	"encoding/json"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// keeperName is the keeper's os.Args[0]. It is followed by the socket's descriptor number, the
// command's path and the command's arguments.
const keeperName = "redlock-keeper"

const (
	// pollInterval is how often the keeper polls for changes that do not raise a signal.
	pollInterval = 20 * time.Millisecond

	// searchInterval is how often the keeper scans for processes stopped by the terminal. Only a
	// stopped process's parent is notified by a signal.
	searchInterval = time.Second

	// flushTime is how long a process may outlive the command, for example to flush its output,
	// before it counts as a leftover.
	flushTime = 250 * time.Millisecond

	// killTime is how long a process is given to exit after SIGKILL.
	killTime = time.Second
)

// The keeper runs from init so that it stays on the main thread: Linux kills the command as soon as
// the thread that started it exits.
func init() {
	if len(os.Args) > 3 && os.Args[0] == keeperName {
		socket, _ := strconv.Atoi(os.Args[1])
		syscall.CloseOnExec(socket)
		keep(os.NewFile(uintptr(socket), "owner"), os.Args[2], os.Args[3:])
		syscall.Exit(0)
	}
}

// A keeper is the command's parent process. The process that called Start is its owner.
type keeper struct {
	reports  *json.Encoder
	terminal *terminal
	pid      int  // the command's process ID, which is also its process group ID
	daemons  bool // processes outside that group belong to the job

	result      Result
	signals     int  // number of signals sent to the whole job
	owesSIGTERM bool // only the command has had SIGTERM, so leftovers still need theirs
	exited      bool // the command has exited; other processes may remain
	killedAt    time.Time
	foreign     bool      // a termination signal could not be delivered to some process
	reachedAt   time.Time // once foreign is set, when the keeper last saw a process it can signal
	unkillable  bool

	endedAsSetsid bool // the command was running setsid when it exited
	setsidFailure int  // the status of the last adopted program of setsid that failed
}

// A process describes a descendant of the current process.
type process struct {
	pid, group int
	stopped    bool
}

// A child describes a child of the keeper that has exited or stopped.
type child struct {
	pid             int
	state           syscall.WaitStatus
	isSetsid        bool
	startedBySetsid bool
}

// status returns the exit status of a child that has exited, as a shell would report it.
func (c child) status() int {
	if c.state.Signaled() {
		return signalStatus + int(c.state.Signal())
	}
	return c.state.ExitStatus()
}

// keep is the keeper's main function. It runs a job to completion.
func keep(socket *os.File, path string, args []string) {
	var first order
	decoder := json.NewDecoder(socket)
	if decoder.Decode(&first) != nil {
		return
	}
	orders := make(chan order, 1)
	orders <- first
	go func() {
		for o := (order{}); decoder.Decode(&o) == nil; {
			orders <- o
		}
		orders <- order{} // the owner is gone, so kill the job immediately
	}()
	relaySignals()
	changed := make(chan os.Signal, 1)
	// Handling the stop signals also prevents the command from inheriting the owner's disposition,
	// which ignores them.
	signal.Notify(changed, append(stopSignals, syscall.SIGCHLD)...)

	k := &keeper{reports: json.NewEncoder(socket), terminal: openTerminal()}
	attr := &syscall.SysProcAttr{Setpgid: true, Foreground: k.terminal.neededAtStart()}
	k.daemons = adoptOrphans(attr) && !first.LeaveDaemons
	publishSignalCount(0)
	var err error
	inherited := &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0, 1, 2}, Sys: attr}
	k.pid, err = syscall.ForkExec(path, args, inherited)
	if needsShell(path, err) {
		k.pid, err = syscall.ForkExec(shell, shellArgs(path, args), inherited)
	}
	signal.Ignore(stopSignals...)
	k.terminal.lent = attr.Foreground
	errno, _ := err.(syscall.Errno)
	k.reports.Encode(report{PID: k.pid, Errno: errno})
	if err == nil {
		k.watch(orders, changed)
	}
	k.terminal.takeBack(k.pid)
	if k.endedAsSetsid {
		k.result.Status = cmp.Or(k.result.Status, k.setsidFailure)
	}
	k.reports.Encode(report{Result: &k.result})
}

// relaySignals forwards signals to the owner, because a command may signal its parent.
func relaySignals() {
	owner := os.Getppid()
	received := make(chan os.Signal, 16)
	for _, s := range append(UserSignals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT) {
		if !signal.Ignored(s) {
			signal.Notify(received, s)
		}
	}
	go func() {
		for s := range received {
			if os.Getppid() == owner {
				syscall.Kill(owner, s.(syscall.Signal))
			}
		}
	}()
}

// watch executes orders until the job's last process has exited.
func (k *keeper) watch(orders <-chan order, changed <-chan os.Signal) {
	system := clock.System() // keeps running while the machine is suspended
	// This placeholder never expires. The first order, already queued, sets the real deadline.
	deadline, stop := context.WithCancel(context.Background())
	defer func() { stop() }()
	var search, flushed <-chan time.Time
	if k.terminal.fd >= 0 {
		search = time.Tick(searchInterval)
	}
	for k.reap() {
		due := deadline.Done()
		var poll <-chan time.Time
		if k.result.Killed {
			due = nil
			k.signal(syscall.SIGKILL) // on every pass, in case a process forked in the meantime
		}
		k.terminal.lendIfWanted(k.pid)
		if k.result.Killed || k.terminal.wanted || k.exited && !k.daemons {
			poll = time.After(pollInterval)
		} else if k.foreign && !k.unkillable {
			poll = time.After(killTime / 4)
		}
		if k.exited && flushed == nil {
			flushed = time.After(flushTime)
		}
		k.lookForUnkillable()
		select {
		case o := <-orders:
			switch {
			case o.CommandOnly:
				k.terminateCommand()
			case o.Signal != 0:
				k.signal(o.Signal)
			default:
				stop()
				deadline, stop = clock.WithTimeout(context.Background(), system, o.KillAfter)
			}
		case <-due:
			k.result.Killed, k.killedAt = true, time.Now()
		case <-search:
			k.terminal.findStopped(k.pid)
		case <-flushed:
			if k.owesSIGTERM {
				k.signal(syscall.SIGTERM)
				flushed = time.After(flushTime) // report only the leftovers that survive it
			} else {
				k.reportLeftovers()
			}
		case <-changed:
		case <-poll:
		}
	}
}

// reap reaps exited children and handles stopped ones. It reports whether any of the job's
// processes remain.
func (k *keeper) reap() (running bool) {
	for {
		switch c, err := waitForChild(k.pid); {
		case c.pid <= 0 && k.daemons:
			return err != syscall.ECHILD
		case c.pid <= 0:
			return !k.exited || syscall.Kill(-k.pid, 0) != syscall.ESRCH
		case !c.state.Exited() && !c.state.Signaled(): // on BSD, Stopped is false for SIGSTOP
			k.terminal.stopped(k.pid, c.state.StopSignal())
		case c.pid == k.pid && !k.exited:
			k.exited, k.result.Status, k.endedAsSetsid = true, c.status(), c.isSetsid
			// Let Ctrl-C reach the owner, which forwards it to the remaining processes.
			k.terminal.takeBack(k.pid)
		case c.startedBySetsid && k.daemons:
			k.setsidFailure = cmp.Or(c.status(), k.setsidFailure)
		}
	}
}

// reportLeftovers notifies the owner of any processes that outlived the command.
func (k *keeper) reportLeftovers() {
	if !k.reap() {
		return
	}
	r := report{Outlived: true}
	for _, p := range descendants() {
		if k.daemons || p.group == k.pid {
			r.Leftovers = append(r.Leftovers, p.pid)
		}
	}
	k.reports.Encode(r)
}

// terminateCommand implements [Job].TerminateCommand. It leaves the signal count unchanged, because
// redlock write would otherwise refuse the complete output of a task; see WatchSignals.
func (k *keeper) terminateCommand() {
	if k.exited || kill(k.pid, syscall.SIGTERM) == syscall.EPERM {
		k.signal(syscall.SIGTERM)
		return
	}
	kill(k.pid, syscall.SIGCONT) // a stopped process cannot handle a signal
	k.owesSIGTERM = true
}

// signal implements [Job].Signal, sending s to each process only once. It notifies the owner if a
// process might survive the signal.
func (k *keeper) signal(s syscall.Signal) {
	reloads := s == syscall.SIGHUP || slices.Contains(UserSignals, os.Signal(s))
	if reloads && !k.exited {
		syscall.Kill(k.pid, s)
		return
	}
	if s == syscall.SIGTERM {
		k.owesSIGTERM = false
	}
	targets := []int{}
	inGroup := !k.exited || !k.daemons
	denied := k.survivesKill()
	processes := descendants()
	for _, p := range processes {
		inGroup = inGroup || p.group == k.pid
		if p.group != k.pid && k.daemons {
			targets = append(targets, p.pid)
		}
		denied = denied || p.group == k.pid && probe(p.pid, 0) == syscall.EPERM
	}
	if inGroup || len(processes) == 0 { // otherwise the group ID may have been reused
		targets = append(targets, -k.pid)
	}
	k.signals++
	publishSignalCount(k.signals) // must precede the signal; see WatchSignals
	var refused []int
	for _, target := range targets {
		if kill(target, s) == syscall.EPERM {
			refused = append(refused, target)
		}
		kill(target, syscall.SIGCONT) // a stopped process cannot handle a signal
	}
	if !reloads && !k.foreign && (denied || slices.ContainsFunc(refused, k.keepsRefusing)) {
		k.foreign, k.reachedAt = true, time.Now()
		k.reports.Encode(report{})
	}
}

// kill and probe are variables so that tests can make kill behave as it does on macOS, and probe as
// it does for another user's process.
var kill, probe = syscall.Kill, syscall.Kill

// keepsRefusing reports whether target, a process or group for which kill returned EPERM, really
// belongs to another user. macOS also returns EPERM for a group of zombies, but only until the
// keeper or the system reaps them. keepsRefusing therefore sleeps and calls k.reap before each of
// its attempts.
func (k *keeper) keepsRefusing(target int) bool {
	const attempts = 3
	for range attempts {
		time.Sleep(pollInterval)
		k.reap()
		if kill(target, 0) != syscall.EPERM {
			return false
		}
	}
	return true
}

// survivesKill reports whether the job has outlived its first SIGKILL by more than killTime.
func (k *keeper) survivesKill() bool { return k.result.Killed && time.Since(k.killedAt) > killTime }

// lookForUnkillable notifies the owner if the job cannot be terminated. A process owned by another
// user is not proof of that, because any process the keeper can still signal might relay the signal
// to it.
func (k *keeper) lookForUnkillable() {
	if !k.foreign || k.unkillable {
		return
	}
	reachable := func(p process) bool {
		return (k.daemons || p.group == k.pid) && syscall.Kill(p.pid, 0) == nil
	}
	if syscall.Kill(-k.pid, 0) == nil || slices.ContainsFunc(descendants(), reachable) {
		k.reachedAt = time.Now()
	}
	if k.survivesKill() || time.Since(k.reachedAt) > killTime {
		k.unkillable = true
		k.reports.Encode(report{Unkillable: true})
	}
}
