package job

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

// These tests must not run in parallel, because the owner of a job collects all its children.

var must = testenv.NoError

// shapes are the ways in which a script can start its worker, which is in $0.
var shapes = map[string]string{
	"command":    `exec sh -c "$0"`,
	"child":      `sh -c "$0"; true`,
	"background": `sh -c "$0" & exit 7`,
	"session":    `setsid sh -c "$0"; true`,
	"daemon":     `(setsid sh -c "$0" &); exit 7`,
}

// scriptCommand returns a command, and a function that waits until its worker runs. The worker does not end by itself.
func scriptCommand(t *testing.T, text string) (cmd *exec.Cmd, awaitWorker func() (pid int)) {
	output, w, err := os.Pipe()
	must(t, err)
	t.Cleanup(func() { output.Close(); w.Close() })
	deadline, _ := testenv.Bounded(t).Deadline()
	must(t, output.SetReadDeadline(deadline))
	cmd = exec.Command("sh", "-c", text, "echo $$; exec sleep 600")
	cmd.Env, cmd.Stdout = os.Environ(), w
	return cmd, func() (pid int) {
		_, err := fmt.Fscanln(bufio.NewReader(output), &pid)
		must(t, err)
		return pid
	}
}

// endChildren leaves no process to the next test.
func endChildren(t *testing.T) {
	testenv.Eventually(t, "all children have ended", func() bool {
		for _, p := range descendants() {
			syscall.Kill(p.pid, syscall.SIGKILL)
		}
		return !reapChildren()
	})
}

func startScript(t *testing.T, text string, leaveDaemons bool) (j *Job, worker int) {
	cmd, awaitWorker := scriptCommand(t, text)
	t.Cleanup(func() { endChildren(t) })
	j, err := Start(Spec{Cmd: cmd, KillAfter: time.Hour, LeaveDaemons: leaveDaemons})
	must(t, err)
	return j, awaitWorker()
}

func receive[T any](t *testing.T, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-testenv.Bounded(t).Done():
		t.Fatalf("no %T has arrived", value)
	}
	return value
}

func isRunning(pid int) bool {
	state := readStatus(fmt.Sprint(pid)).field("State")
	return len(state) > 0 && state[0] != "Z"
}

func TestJobIsDoneOnlyAfterEachProcessHasEnded(t *testing.T) {
	for name, test := range map[string]struct {
		end    func(t *testing.T, j *Job, worker int)
		killed bool
	}{
		"deadline": {func(_ *testing.T, j *Job, _ int) { j.KillAfter(0) }, true},
		"signal":   {func(_ *testing.T, j *Job, _ int) { j.Signal(syscall.SIGTERM) }, false},
		"stopped worker": {func(t *testing.T, j *Job, worker int) {
			must(t, syscall.Kill(worker, syscall.SIGSTOP))
			testenv.Eventually(t, "the worker has stopped", func() bool {
				return slices.ContainsFunc(descendants(), func(p process) bool { return p.pid == worker && p.stopped })
			})
			j.Signal(syscall.SIGTERM)
		}, false},
		"stopped keeper": {func(t *testing.T, j *Job, _ int) {
			must(t, j.process.Signal(syscall.SIGSTOP))
			j.KillAfter(0)
		}, true},
		"killed keeper": {func(t *testing.T, j *Job, _ int) { must(t, j.process.Kill()) }, false},
		"dead owner": {func(t *testing.T, j *Job, _ int) {
			socket, err := j.keeper.SyscallConn()
			must(t, err)
			must(t, socket.Control(func(fd uintptr) { syscall.Shutdown(int(fd), syscall.SHUT_WR) }))
		}, true},
	} {
		for shape, text := range shapes {
			t.Run(name+"/"+shape, func(t *testing.T) {
				j, worker := startScript(t, text, false)
				test.end(t, j, worker)
				if got := receive(t, j.Done); got.Killed != test.killed || got.Status == 0 && shape == "command" || isRunning(worker) {
					t.Errorf("%+v; the worker runs: %v", got, isRunning(worker))
				}
			})
		}
	}
}

func TestJobOutlastsItsCommand(t *testing.T) {
	for _, test := range []struct {
		shape        string
		leaveDaemons bool
	}{{"background", false}, {"background", true}, {"daemon", false}} {
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			j, worker := startScript(t, shapes[test.shape], test.leaveDaemons)
			if got := receive(t, j.Leftovers); !slices.Equal(got, []int{worker}) || len(j.Done) > 0 {
				t.Errorf("the leftovers are %v, want %d; done: %v", got, worker, len(j.Done) > 0)
			}
			j.Signal(syscall.SIGUSR1) // without the command, all processes get it
			if got := receive(t, j.Done); got != (Result{Status: 7}) || isRunning(worker) {
				t.Errorf("%+v; the worker runs: %v", got, isRunning(worker))
			}
		})
	}
}

func TestSignalToReloadReachesOnlyTheCommand(t *testing.T) {
	j, worker := startScript(t, `sh -c "$0" & wait`, false)
	j.Signal(syscall.SIGUSR1)
	if got := receive(t, j.Leftovers); !slices.Equal(got, []int{worker}) {
		t.Errorf("the leftovers are %v, want %d", got, worker)
	}
	j.KillAfter(0)
	if got := receive(t, j.Done); got != (Result{signalStatus + int(syscall.SIGUSR1), true}) {
		t.Errorf("%+v", got)
	}
}

func TestLeaveDaemonsEndsOnlyTheGroupOfTheCommand(t *testing.T) {
	for name, end := range map[string]func(*Job){"deadline": func(j *Job) { j.KillAfter(0) }, "killed keeper": func(j *Job) { j.process.Kill() }} {
		for shape, survives := range map[string]bool{"child": false, "session": true} {
			t.Run(name+"/"+shape, func(t *testing.T) {
				j, worker := startScript(t, shapes[shape], true)
				end(j)
				receive(t, j.Done)
				testenv.Eventually(t, "only a daemon runs", func() bool { return isRunning(worker) == survives })
				if survives {
					must(t, syscall.Kill(worker, syscall.SIGKILL))
				}
			})
		}
	}
}

func TestStartSetsTheFirstDeadline(t *testing.T) {
	cmd, _ := scriptCommand(t, shapes["command"])
	defer endChildren(t)
	j, err := Start(Spec{Cmd: cmd, KillAfter: time.Millisecond})
	must(t, err)
	if got := receive(t, j.Done); got != (Result{137, true}) {
		t.Errorf("%+v", got)
	}
}

func TestStartReportsWhyTheCommandHasNotStarted(t *testing.T) {
	_, err := Start(Spec{Cmd: &exec.Cmd{Path: "/no/such/command", Args: []string{"command"}, Env: os.Environ()}, KillAfter: time.Hour})
	testenv.ErrorIs(t, err, syscall.ENOENT)
}

// A signal to the owner's group must not stop or kill the keeper, and the job must not keep the owner's socket open.
func TestKeeperSharesNeitherItsGroupNorItsSocket(t *testing.T) {
	j, worker := startScript(t, shapes["command"], false)
	if group, err := syscall.Getpgid(j.process.Pid); group != j.process.Pid {
		t.Errorf("the keeper is in group %d: %v", group, err)
	}
	sockets := func(pid int) (names []string) {
		entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
		must(t, err)
		for _, entry := range entries {
			if name, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%s", pid, entry.Name())); strings.HasPrefix(name, "socket:") {
				names = append(names, name)
			}
		}
		return names
	}
	owners := sockets(os.Getpid())
	keepers := slices.DeleteFunc(sockets(j.process.Pid), func(name string) bool { return slices.Contains(owners, name) })
	info, err := j.keeper.Stat()
	must(t, err)
	ownersEnd := fmt.Sprintf("socket:[%d]", info.Sys().(*syscall.Stat_t).Ino)
	if len(keepers) != 1 || slices.Contains(sockets(worker), keepers[0]) || slices.Contains(sockets(j.process.Pid), ownersEnd) {
		t.Errorf("the owner has %v, the keeper %v, and the command %v", owners, sockets(j.process.Pid), sockets(worker))
	}
	j.KillAfter(0)
	receive(t, j.Done)
}

// The test is an owner that does nothing, as if it was killed together with the keeper.
func TestCommandDiesWithItsKeeper(t *testing.T) {
	sockets, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	must(t, err)
	ours, theirs := os.NewFile(uintptr(sockets[0]), "keeper"), os.NewFile(uintptr(sockets[1]), "owner")
	defer ours.Close()
	defer theirs.Close()
	must(t, json.NewEncoder(ours).Encode(order{KillAfter: time.Hour}))
	cmd, awaitWorker := scriptCommand(t, shapes["command"])
	cmd.Path, cmd.Args, cmd.ExtraFiles = thisProgram(), append([]string{keeperName, "3", cmd.Path}, cmd.Args...), []*os.File{theirs}
	must(t, cmd.Start())
	defer endChildren(t)
	worker := awaitWorker()
	must(t, cmd.Process.Kill())
	cmd.Wait()
	testenv.Eventually(t, "the command has ended", func() bool { return !isRunning(worker) })
}

func TestWatchKillsAtTheLatestDeadlineAndReportsASurvivor(t *testing.T) {
	cmd, awaitWorker := scriptCommand(t, shapes["command"])
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(t, cmd.Start())
	defer endChildren(t)
	awaitWorker()
	defer func() { kill = syscall.Kill }()
	synctest.Test(t, func(t *testing.T) {
		var reports bytes.Buffer
		k := &keeper{reports: json.NewEncoder(&reports), terminal: &terminal{fd: -1}, pid: cmd.Process.Pid}
		began, killedAfter := time.Now(), time.Duration(0)
		kill = func(target int, s syscall.Signal) error {
			if s != syscall.SIGKILL {
				return nil
			}
			if killedAfter == 0 {
				killedAfter = time.Since(began)
			}
			if time.Since(began) < killedAfter+killTime+5*pollInterval { // the process hangs in the kernel
				return nil
			}
			return syscall.Kill(target, s)
		}
		orders := make(chan order, 3)
		orders <- order{KillAfter: 2 * time.Minute}
		time.AfterFunc(time.Minute, func() {
			orders <- order{KillAfter: 9 * time.Minute}
			orders <- order{Signal: syscall.SIGTERM}
		})
		k.watch(orders, nil)
		if killedAfter < 5*time.Minute || killedAfter > 10*time.Minute { // the keeper's clock also counts real time, so it may be ahead
			t.Errorf("killed after %v, want 10m", killedAfter)
		}
		var foreign, unkillable report
		decoder := json.NewDecoder(&reports)
		must(t, decoder.Decode(&foreign))
		must(t, decoder.Decode(&unkillable))
		if foreign.Unkillable || !unkillable.Unkillable || decoder.More() || k.result != (Result{137, true}) {
			t.Errorf("reported %+v and %+v, with the result %+v", foreign, unkillable, k.result)
		}
	})
}

// The system reports success for a group if it has signaled any of its processes.
func TestSignalWarnsOfOneProcessOfAnotherUserInTheGroup(t *testing.T) {
	cmd, awaitWorker := scriptCommand(t, shapes["child"])
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(t, cmd.Start())
	defer endChildren(t)
	worker := awaitWorker()
	defer syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	defer func() { kill, probe = syscall.Kill, syscall.Kill }()
	kill = func(int, syscall.Signal) error { return nil }
	probe = func(pid int, _ syscall.Signal) error { return map[int]error{worker: syscall.EPERM}[pid] }
	for s, warns := range map[syscall.Signal]bool{syscall.SIGTERM: true, syscall.SIGKILL: true, syscall.SIGHUP: false} {
		var reports bytes.Buffer
		k := &keeper{reports: json.NewEncoder(&reports), terminal: &terminal{fd: -1}, pid: cmd.Process.Pid, exited: true}
		if k.signal(s); (reports.Len() > 0) != warns {
			t.Errorf("%v: the keeper reports %q", s, &reports)
		}
	}
}

func TestJobDoesNotMistakeAnOrphanForItsCommand(t *testing.T) {
	j, orphan := startScript(t, `(sh -c "$0" &); exec sleep 600`, false)
	testenv.Eventually(t, "the keeper has adopted it", func() bool { return readStatus(fmt.Sprint(orphan)).number("PPid", 0) == j.process.Pid })
	must(t, syscall.Kill(orphan, syscall.SIGKILL))
	testenv.Eventually(t, "the keeper has collected it", func() bool { return syscall.Kill(orphan, 0) != nil })
	j.Signal(syscall.SIGTERM)
	if got := receive(t, j.Done); got != (Result{Status: 143}) {
		t.Errorf("%+v", got)
	}
}

func TestAwaitPassesOnEachReport(t *testing.T) {
	for text, want := range map[string][3]int{`{}`: {1, 0, 0}, `{"Unkillable": true}`: {0, 1, 0}, `{"Outlived": true}`: {0, 0, 1}} {
		j := newJob()
		const noGroup = 1 << 30
		result := j.await(json.NewDecoder(strings.NewReader(text+`{"Result": {"Status": 7}}`)), noGroup)
		if got := [3]int{len(j.Foreign), len(j.Unkillable), len(j.Leftovers)}; got != want || result.Status != 7 {
			t.Errorf("%s: got %v and %+v, want %v", text, got, result, want)
		}
	}
}
