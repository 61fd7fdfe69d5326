//go:build unix

package job

import (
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

// keeperName is the first argument of the keeper. Its socket, the path of the command and the command's arguments follow.
const keeperName = "redlock-keeper"

const (
	// pollInterval is how often the keeper looks at what no signal announces.
	pollInterval = 20 * time.Millisecond

	// searchInterval is how often the keeper looks for processes that the terminal has stopped. Only their parents get a signal.
	searchInterval = time.Second

	// flushTime is how long a process may outlive the command without a report, as one that writes the rest of its output does.
	flushTime = 250 * time.Millisecond

	// killTime is how long killed processes may take to end.
	killTime = time.Second
)

// The keeper runs in init, on the main thread. Linux kills the command when the thread that has started it ends.
func init() {
	if len(os.Args) > 3 && os.Args[0] == keeperName {
		socket, _ := strconv.Atoi(os.Args[1])
		syscall.CloseOnExec(socket)
		keep(os.NewFile(uintptr(socket), "owner"), os.Args[2], os.Args[3:])
		syscall.Exit(0)
	}
}

// A keeper is the parent of the command. Its owner is the process that has called Start.
type keeper struct {
	reports  *json.Encoder
	terminal *terminal
	pid      int  // of the command, and of its process group
	daemons  bool // processes outside that group belong to the job

	result     Result
	signals    int  // how many all processes have got
	ended      bool // the command has ended, but perhaps not the job
	killedAt   time.Time
	foreign    bool      // a signal to end did not reach a process
	reachedAt  time.Time // when the keeper last saw a process that it may signal, after that
	unkillable bool
}

// A process is a descendant of this one.
type process struct {
	pid, group int
	stopped    bool
}

// keep runs a job to its end.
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
		orders <- order{} // the owner is gone, so the deadline is now
	}()
	relaySignals()
	changed := make(chan os.Signal, 1)
	signal.Notify(changed, append(stopSignals, syscall.SIGCHLD)...) // also keeps the command from ignoring them, as the owner does

	k := &keeper{reports: json.NewEncoder(socket), terminal: openTerminal()}
	attr := &syscall.SysProcAttr{Setpgid: true, Foreground: k.terminal.isInput()}
	k.daemons = adoptOrphans(attr) && !first.LeaveDaemons
	showSignals(0)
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
	k.reports.Encode(report{Result: &k.result})
}

// relaySignals passes signals on to the owner, because a command may send them to its parent.
func relaySignals() {
	owner, received := os.Getppid(), make(chan os.Signal, 16)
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

// watch carries out orders until the last process has ended.
func (k *keeper) watch(orders <-chan order, changed <-chan os.Signal) {
	system := clock.System() // it continues while the machine is suspended
	deadline, stop := context.WithCancel(context.Background())
	defer func() { stop() }()
	var search, flushed <-chan time.Time
	if k.terminal.fd >= 0 {
		search = time.Tick(searchInterval)
	}
	for k.collect() {
		due, poll := deadline.Done(), (<-chan time.Time)(nil)
		if k.result.Killed {
			due = nil
			k.signal(syscall.SIGKILL) // again, because a process may have started another one meanwhile
		}
		k.terminal.serve(k.pid)
		if k.result.Killed || k.terminal.wanted || k.ended && !k.daemons {
			poll = time.After(pollInterval)
		} else if k.foreign && !k.unkillable {
			poll = time.After(killTime / 4)
		}
		if k.ended && flushed == nil {
			flushed = time.After(flushTime)
		}
		k.lookForUnkillable()
		select {
		case o := <-orders:
			if o.Signal != 0 {
				k.signal(o.Signal)
				continue
			}
			stop()
			deadline, stop = clock.WithTimeout(context.Background(), system, o.KillAfter)
		case <-due:
			k.result.Killed, k.killedAt = true, time.Now()
		case <-search:
			k.terminal.findStopped(k.pid)
		case <-flushed:
			k.reportLeftovers()
		case <-changed:
		case <-poll:
		}
	}
}

// collect collects the processes that have ended or stopped. It reports whether the job has others.
func (k *keeper) collect() (running bool) {
	for {
		var state syscall.WaitStatus
		switch pid, err := syscall.Wait4(-1, &state, syscall.WNOHANG|syscall.WUNTRACED, nil); {
		case pid <= 0 && k.daemons:
			return err != syscall.ECHILD
		case pid <= 0:
			return !k.ended || syscall.Kill(-k.pid, 0) != syscall.ESRCH
		case !state.Exited() && !state.Signaled(): // on the BSDs, state.Stopped is false for SIGSTOP
			k.terminal.stopped(k.pid, state.StopSignal())
		case pid == k.pid && !k.ended:
			k.ended, k.result.Status = true, state.ExitStatus()
			if state.Signaled() {
				k.result.Status = signalStatus + int(state.Signal())
			}
			k.terminal.takeBack(k.pid) // so that Ctrl-C reaches the owner, and through it the other processes
		}
	}
}

// reportLeftovers tells the owner which processes have outlived the command.
func (k *keeper) reportLeftovers() {
	if !k.collect() {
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

// signal sends a signal to each process once. It tells the owner if a process may survive.
func (k *keeper) signal(s syscall.Signal) {
	reloads := s == syscall.SIGHUP || slices.Contains(UserSignals, os.Signal(s))
	if reloads && !k.ended {
		syscall.Kill(k.pid, s)
		return
	}
	targets, inGroup := []int{}, !k.ended || !k.daemons
	denied := k.survivesKill()
	processes := descendants()
	for _, p := range processes {
		inGroup = inGroup || p.group == k.pid
		if p.group != k.pid && k.daemons {
			targets = append(targets, p.pid)
		}
		denied = denied || p.group == k.pid && probe(p.pid, 0) == syscall.EPERM
	}
	if inGroup || len(processes) == 0 { // otherwise another group may have the number by now
		targets = append(targets, -k.pid)
	}
	k.signals++
	showSignals(k.signals) // first, see WatchSignals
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

// These are variables so that a test can give kill the results of macOS, and probe those for a process of another user.
var kill, probe = syscall.Kill, syscall.Kill

// keepsRefusing reports whether a process or a group that has refused a signal belongs to another
// user. macOS also refuses a signal to a group of zombies, but only until the keeper or the system
// has collected them.
func (k *keeper) keepsRefusing(target int) bool {
	const attempts = 3
	for range attempts {
		time.Sleep(pollInterval)
		k.collect()
		if kill(target, 0) != syscall.EPERM {
			return false
		}
	}
	return true
}

func (k *keeper) survivesKill() bool { return k.result.Killed && time.Since(k.killedAt) > killTime }

// lookForUnkillable tells the owner if the job cannot be ended. A process of another user is not enough for that: as long as the keeper
// can signal another process, that one may relay the signal.
func (k *keeper) lookForUnkillable() {
	if !k.foreign || k.unkillable {
		return
	}
	reachable := func(p process) bool { return (k.daemons || p.group == k.pid) && syscall.Kill(p.pid, 0) == nil }
	if syscall.Kill(-k.pid, 0) == nil || slices.ContainsFunc(descendants(), reachable) {
		k.reachedAt = time.Now()
	}
	if k.survivesKill() || time.Since(k.reachedAt) > killTime {
		k.unkillable = true
		k.reports.Encode(report{Unkillable: true})
	}
}
