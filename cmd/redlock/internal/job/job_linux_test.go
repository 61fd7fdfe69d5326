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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// A job involves up to four processes. The owner, here the test, starts a keeper. The keeper starts the command,
// here a shell script, and the script starts a worker or becomes one. In a Job, process is the keeper's process, and
// keeper is the owner's socket to it. A daemon is a process that has left the command's process group with setsid.
//
// These tests must not run in parallel, because the owner of a job reaps all its children.

// These are the values of Spec.LeaveDaemons.
const (
	superviseDaemons = false
	ignoreDaemons    = true
)

// killedResult is the result of a job whose command the keeper has killed with SIGKILL.
var killedResult = Result{Status: signalStatus + int(syscall.SIGKILL), Killed: true}

// workerScript prints its process ID, and then outlasts the test.
const workerScript = "echo $$; exec sleep 600"

// shapes are the ways in which a script can start workerScript.
var shapes = map[string]string{
	"command":    `exec sh -c "$WORKER_SCRIPT"`,
	"child":      `sh -c "$WORKER_SCRIPT"; true`,
	"background": `sh -c "$WORKER_SCRIPT" & exit 7`,
	"session":    `setsid sh -c "$WORKER_SCRIPT"; true`,
	"daemon":     `(setsid sh -c "$WORKER_SCRIPT" &); exit 7`,
}

func TestJobIsDoneOnlyAfterEveryProcessExits(t *testing.T) {
	tests := map[string]struct {
		end        func(t *testing.T, j *Job, worker int)
		wantKilled bool // Result.Killed means that the job reached its deadline, not just that a signal ended it
	}{
		"deadline": {
			end:        func(_ *testing.T, j *Job, _ int) { j.KillAfter(0) },
			wantKilled: true,
		},
		"signal": {
			end:        func(_ *testing.T, j *Job, _ int) { j.Signal(syscall.SIGTERM) },
			wantKilled: false,
		},
		"stopped worker": {
			end: func(t *testing.T, j *Job, worker int) {
				stopWorker(t, worker)
				j.Signal(syscall.SIGTERM)
			},
			wantKilled: false,
		},
		"stopped keeper": {
			end: func(t *testing.T, j *Job, _ int) {
				require.NoError(t, j.process.Signal(syscall.SIGSTOP))
				j.KillAfter(0)
			},
			wantKilled: true,
		},
		"killed keeper": {
			end:        func(t *testing.T, j *Job, _ int) { require.NoError(t, j.process.Kill()) },
			wantKilled: false,
		},
		"dead owner": {
			end:        func(t *testing.T, j *Job, _ int) { simulateOwnerDeath(t, j) },
			wantKilled: true,
		},
	}
	for name, tt := range tests {
		for shape, text := range shapes {
			t.Run(name+"/"+shape, func(t *testing.T) {
				j, worker := startScript(t, text, superviseDaemons)

				tt.end(t, j, worker)
				got := receive(t, j.Done)

				assert.Equal(t, tt.wantKilled, got.Killed, "Killed")
				assert.False(t, isRunning(worker), "the worker is still running")
				if shape == "command" { // only then is the job's status that of the worker
					assert.NotZero(t, got.Status)
				}
			})
		}
	}
}

func TestJobOutlastsItsCommand(t *testing.T) {
	tests := []struct {
		name, shape  string
		leaveDaemons bool
	}{
		{name: "background process", shape: "background", leaveDaemons: false},
		{name: "background process with LeaveDaemons", shape: "background", leaveDaemons: true},
		{name: "daemon", shape: "daemon", leaveDaemons: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			j, worker := startScript(t, shapes[tt.shape], tt.leaveDaemons)

			assert.Equal(t, []int{worker}, receive(t, j.Leftovers))
			assert.Empty(t, j.Done, "the job is done before its worker")

			j.Signal(syscall.SIGUSR1) // without the command, all processes get it
			assert.Equal(t, Result{Status: 7}, receive(t, j.Done), "want the status of the script's exit 7")
			assert.False(t, isRunning(worker), "the worker is still running")
		})
	}
}

// SIGUSR1 kills any of these processes that receives it. So the status shows that the command got the signal, and
// the leftover worker shows that the worker did not.
func TestSignalToReloadReachesOnlyTheCommand(t *testing.T) {
	j, worker := startScript(t, `sh -c "$WORKER_SCRIPT" & wait`, superviseDaemons)

	j.Signal(syscall.SIGUSR1)
	assert.Equal(t, []int{worker}, receive(t, j.Leftovers))

	j.KillAfter(0)
	assert.Equal(t, Result{Status: signalStatus + int(syscall.SIGUSR1), Killed: true}, receive(t, j.Done))
}

func TestLeaveDaemonsKillsOnlyTheCommandsProcessGroup(t *testing.T) {
	reachDeadline := func(j *Job) { j.KillAfter(0) }
	killKeeper := func(j *Job) { j.process.Kill() }
	tests := []struct {
		name, shape string
		end         func(*Job)
		wantAlive   bool
	}{
		{name: "child at the deadline", shape: "child", end: reachDeadline, wantAlive: false},
		{name: "child after the keeper is killed", shape: "child", end: killKeeper, wantAlive: false},
		{name: "daemon at the deadline", shape: "session", end: reachDeadline, wantAlive: true},
		{name: "daemon after the keeper is killed", shape: "session", end: killKeeper, wantAlive: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			j, worker := startScript(t, shapes[tt.shape], ignoreDaemons)

			tt.end(j)
			receive(t, j.Done)

			testenv.Eventually(t, "only a daemon runs", func() bool { return isRunning(worker) == tt.wantAlive })
			if tt.wantAlive {
				require.NoError(t, syscall.Kill(worker, syscall.SIGKILL))
			}
		})
	}
}

func TestStartSetsTheFirstDeadline(t *testing.T) {
	cmd, _ := scriptCommand(t, shapes["command"])
	defer killChildren(t)

	j, err := Start(Spec{Cmd: cmd, KillAfter: time.Millisecond})

	require.NoError(t, err)
	assert.Equal(t, killedResult, receive(t, j.Done))
}

func TestStartReportsWhyTheCommandHasNotStarted(t *testing.T) {
	cmd := &exec.Cmd{Path: "/no/such/command", Args: []string{"command"}, Env: os.Environ()}

	_, err := Start(Spec{Cmd: cmd, KillAfter: time.Hour})

	require.ErrorIs(t, err, syscall.ENOENT)
}

// A signal to the owner's group must not stop or kill the keeper.
func TestKeeperHasItsOwnProcessGroup(t *testing.T) {
	j, _ := startScript(t, shapes["command"], superviseDaemons)
	defer killJob(t, j)

	group, err := syscall.Getpgid(j.process.Pid)

	require.NoError(t, err)
	assert.Equal(t, j.process.Pid, group)
}

// The owner and the keeper detect each other's death when their socket closes, so each end must be open in only one
// process.
func TestKeeperSocketIsNotInherited(t *testing.T) {
	j, worker := startScript(t, shapes["command"], superviseDaemons)
	defer killJob(t, j)
	info, err := j.keeper.Stat()
	require.NoError(t, err)
	ownersEnd := fmt.Sprintf("socket:[%d]", info.Sys().(*syscall.Stat_t).Ino)

	ownerSockets := openSockets(t, os.Getpid())
	keeperSockets := openSockets(t, j.process.Pid)
	workerSockets := openSockets(t, worker)

	assert.NotContains(t, keeperSockets, ownersEnd)

	// The keeper's end is the one socket that it does not share with the owner.
	keeperOnly := slices.DeleteFunc(keeperSockets, func(s string) bool { return slices.Contains(ownerSockets, s) })
	require.Len(t, keeperOnly, 1)
	assert.NotContains(t, workerSockets, keeperOnly[0])
}

// The test is an owner that does nothing, as if it was killed together with the keeper.
func TestCommandDiesWithItsKeeper(t *testing.T) {
	sockets, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	ours := os.NewFile(uintptr(sockets[0]), "keeper")
	theirs := os.NewFile(uintptr(sockets[1]), "owner")
	defer ours.Close()
	defer theirs.Close()
	require.NoError(t, json.NewEncoder(ours).Encode(order{KillAfter: time.Hour}))

	cmd, awaitWorker := scriptCommand(t, shapes["command"])
	// Start the keeper by hand: this binary becomes one when it runs under keeperName.
	cmd.Args = append([]string{keeperName, "3", cmd.Path}, cmd.Args...) // ExtraFiles start at descriptor 3
	cmd.Path = thisProgram()
	cmd.ExtraFiles = []*os.File{theirs}
	require.NoError(t, cmd.Start())
	defer killChildren(t)
	worker := awaitWorker()

	require.NoError(t, cmd.Process.Kill())
	cmd.Wait()

	testenv.Eventually(t, "the command has exited", func() bool { return !isRunning(worker) })
}

// slowToDie simulates a process that hangs in the kernel. It ignores all signals until a little more than killTime
// after its first SIGKILL, which is long enough for the keeper to report it as unkillable.
type slowToDie struct {
	began       time.Time
	killedAfter time.Duration // from began to the first SIGKILL
}

// kill replaces syscall.Kill.
func (p *slowToDie) kill(target int, s syscall.Signal) error {
	if s != syscall.SIGKILL {
		return nil
	}
	if p.killedAfter == 0 {
		p.killedAfter = time.Since(p.began)
	}
	if time.Since(p.began) < p.killedAfter+killTime+5*pollInterval {
		return nil
	}
	return syscall.Kill(target, s)
}

func TestWatchKillsAtTheLatestDeadlineAndReportsASurvivor(t *testing.T) {
	cmd, awaitWorker := scriptCommand(t, shapes["command"])
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	require.NoError(t, cmd.Start())
	defer killChildren(t)
	awaitWorker()
	defer func() { kill = syscall.Kill }()

	synctest.Test(t, func(t *testing.T) {
		var reports bytes.Buffer
		k := &keeper{reports: json.NewEncoder(&reports), terminal: noTerminal(), pid: cmd.Process.Pid}
		victim := &slowToDie{began: time.Now()}
		kill = victim.kill

		// The owner moves the deadline once. The signal must not move it again.
		const movedAt, firstDeadline, lastDeadline = time.Minute, 2 * time.Minute, 10 * time.Minute
		orders := make(chan order, 3)
		orders <- order{KillAfter: firstDeadline}
		time.AfterFunc(movedAt, func() {
			orders <- order{KillAfter: lastDeadline - movedAt}
			orders <- order{Signal: syscall.SIGTERM}
		})

		k.watch(orders, nil)

		// The keeper's clock also counts real time, so the kill may come early, but long after firstDeadline.
		assert.GreaterOrEqual(t, victim.killedAfter, lastDeadline/2)
		assert.LessOrEqual(t, victim.killedAfter, lastDeadline)
		assert.Equal(t, killedResult, k.result)

		// The keeper first warns that a signal had no effect, and then that the process is unkillable.
		var foreign, unkillable report
		decoder := json.NewDecoder(&reports)
		require.NoError(t, decoder.Decode(&foreign))
		require.NoError(t, decoder.Decode(&unkillable))
		assert.False(t, foreign.Unkillable, "first report")
		assert.True(t, unkillable.Unkillable, "second report")
		assert.False(t, decoder.More(), "want only two reports")
	})
}

// The system reports success for a group if it has signaled any of its processes. So the keeper must probe each
// process, and here the probe is denied for the worker.
func TestSignalWarnsOfOneProcessOfAnotherUserInTheGroup(t *testing.T) {
	cmd, awaitWorker := scriptCommand(t, shapes["child"])
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	require.NoError(t, cmd.Start())
	defer killChildren(t)
	worker := awaitWorker()
	defer syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)

	defer func() { kill, probe = syscall.Kill, syscall.Kill }()
	kill = func(int, syscall.Signal) error { return nil }
	probe = func(pid int, _ syscall.Signal) error {
		if pid == worker {
			return syscall.EPERM
		}
		return nil
	}

	tests := []struct {
		signal      syscall.Signal
		wantWarning bool
	}{
		{signal: syscall.SIGTERM, wantWarning: true},
		{signal: syscall.SIGKILL, wantWarning: true},
		{signal: syscall.SIGHUP, wantWarning: false}, // asks the job to reload, not to exit
	}
	for _, tt := range tests {
		t.Run(tt.signal.String(), func(t *testing.T) {
			var reports bytes.Buffer
			k := &keeper{
				reports:  json.NewEncoder(&reports),
				terminal: noTerminal(),
				pid:      cmd.Process.Pid,
				exited:   true,
			}

			k.signal(tt.signal)

			assert.Equal(t, tt.wantWarning, reports.Len() > 0, "reports: %q", &reports)
		})
	}
}

func TestJobDoesNotMistakeAnOrphanForItsCommand(t *testing.T) {
	j, orphan := startScript(t, `(sh -c "$WORKER_SCRIPT" &); exec sleep 600`, superviseDaemons)
	testenv.Eventually(t, "the keeper has adopted it", func() bool {
		return readStatus(fmt.Sprint(orphan)).number("PPid", 0) == j.process.Pid
	})

	require.NoError(t, syscall.Kill(orphan, syscall.SIGKILL))
	testenv.Eventually(t, "the keeper has collected it", func() bool { return syscall.Kill(orphan, 0) != nil })
	j.Signal(syscall.SIGTERM)

	assert.Equal(t, Result{Status: signalStatus + int(syscall.SIGTERM)}, receive(t, j.Done),
		"want the command's SIGTERM, not the orphan's SIGKILL")
}

// The keeper sends its reports as JSON, and the result last. An empty report means that it could not signal a
// process.
func TestAwaitPassesOnEachReport(t *testing.T) {
	const noGroup = 1 << 30 // larger than any process ID

	tests := []struct {
		name, report                               string
		wantForeign, wantUnkillable, wantLeftovers int // the number of notifications on each channel
	}{
		{name: "another user's process", report: `{}`, wantForeign: 1},
		{name: "unkillable process", report: `{"Unkillable": true}`, wantUnkillable: 1},
		{name: "leftover process", report: `{"Outlived": true}`, wantLeftovers: 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			j := newJob()
			reports := json.NewDecoder(strings.NewReader(tt.report + `{"Result": {"Status": 7}}`))

			result := j.await(reports, noGroup)

			assert.Equal(t, 7, result.Status)
			assert.Len(t, j.Foreign, tt.wantForeign)
			assert.Len(t, j.Unkillable, tt.wantUnkillable)
			assert.Len(t, j.Leftovers, tt.wantLeftovers)
		})
	}
}

// scriptCommand returns a command, and a function that waits until its worker runs. The worker never exits by itself.
func scriptCommand(t *testing.T, text string) (cmd *exec.Cmd, awaitWorker func() (pid int)) {
	t.Helper()
	output, w, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() {
		output.Close()
		w.Close()
	})
	deadline, _ := testenv.Bounded(t).Deadline()
	require.NoError(t, output.SetReadDeadline(deadline))
	cmd = exec.Command("sh", "-c", text)
	cmd.Env = append(os.Environ(), "WORKER_SCRIPT="+workerScript)
	cmd.Stdout = w
	return cmd, func() (pid int) {
		_, err := fmt.Fscanln(bufio.NewReader(output), &pid)
		require.NoError(t, err)
		return pid
	}
}

// killChildren kills and reaps all descendants, so that the next test inherits none.
func killChildren(t *testing.T) {
	t.Helper()
	testenv.Eventually(t, "all children have exited", func() bool {
		for _, p := range descendants() {
			syscall.Kill(p.pid, syscall.SIGKILL)
		}
		return !reapChildren()
	})
}

// startScript starts a script as a job, and returns the job and the process ID of its running worker.
func startScript(t *testing.T, text string, leaveDaemons bool) (j *Job, worker int) {
	t.Helper()
	cmd, awaitWorker := scriptCommand(t, text)
	t.Cleanup(func() { killChildren(t) })
	j, err := Start(Spec{Cmd: cmd, KillAfter: time.Hour, LeaveDaemons: leaveDaemons})
	require.NoError(t, err)
	return j, awaitWorker()
}

// receive returns the next value from c, or fails the test if none arrives.
func receive[T any](t *testing.T, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-testenv.Bounded(t).Done():
		require.FailNowf(t, "timed out", "waiting for a %T", value)
	}
	return value
}

// isRunning reports whether the process exists and is not a zombie.
func isRunning(pid int) bool {
	state := readStatus(fmt.Sprint(pid)).field("State")
	return len(state) > 0 && state[0] != "Z"
}

// stopWorker sends SIGSTOP to a worker, and waits until it has stopped.
func stopWorker(t *testing.T, worker int) {
	t.Helper()
	require.NoError(t, syscall.Kill(worker, syscall.SIGSTOP))
	testenv.Eventually(t, "the worker has stopped", func() bool {
		return slices.ContainsFunc(descendants(), func(p process) bool { return p.pid == worker && p.stopped })
	})
}

// simulateOwnerDeath closes the owner's socket for writing. The keeper concludes that its owner has died, and moves
// the deadline to now. The test can still read the result.
func simulateOwnerDeath(t *testing.T, j *Job) {
	t.Helper()
	socket, err := j.keeper.SyscallConn()
	require.NoError(t, err)
	require.NoError(t, socket.Control(func(fd uintptr) { syscall.Shutdown(int(fd), syscall.SHUT_WR) }))
}

// killJob kills a job, and waits until it is done.
func killJob(t *testing.T, j *Job) {
	t.Helper()
	j.KillAfter(0)
	receive(t, j.Done)
}

// openSockets returns the sockets of a process, in the form "socket:[INODE]".
func openSockets(t *testing.T, pid int) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	require.NoError(t, err)
	for _, entry := range entries {
		name, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%s", pid, entry.Name()))
		if strings.HasPrefix(name, "socket:") {
			names = append(names, name)
		}
	}
	return names
}
