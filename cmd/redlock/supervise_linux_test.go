package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// These tests run real jobs. Between redlock and each job is a keeper process, which kills the job at its deadline.
// The lease is usually longTTL, which outlasts any test, or shortTTL, which is 8 s. To make redlock lose its lock, a
// test overwrites or deletes the key k.

// workerScript prints its process ID, survives SIGTERM, and exits on SIGUSR1. It sleeps in long steps, because each
// step starts a process.
const workerScript = `
	trap 'echo cleaning up' TERM
	trap 'echo clean; exit' USR1
	steps=$(seq 400)
	echo $$
	for step in $steps; do
		sleep 0.5
	done 2>/dev/null`

// jobShapes are the ways in which a job can start workerScript. A final "true" keeps the shell from replacing itself
// with the worker.
var jobShapes = map[string]string{
	"script":     `sh -c "$WORKER_SCRIPT"; true`,
	"pipeline":   `true | sh -c "$WORKER_SCRIPT"`,
	"background": `sh -c "$WORKER_SCRIPT" &`,
	"session":    `setsid sh -c "$WORKER_SCRIPT"; true`,
	"daemon":     `(setsid sh -c "$WORKER_SCRIPT" &)`,
}

// forEachJobShape runs a concurrent subtest for each of jobShapes. It starts redlock with these flags, and calls test
// with the worker's process ID.
func forEachJobShape(t *testing.T, flags string, test func(t *testing.T, c *cluster, p *process, worker int)) {
	var running sync.WaitGroup // they mostly wait, so more of them run than t.Parallel allows
	for name, script := range jobShapes {
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				c := startMasters(t, 1)
				env := append(c.env(), "WORKER_SCRIPT="+workerScript)
				args := append(strings.Fields("run --key k "+flags), "sh", "-c", script)
				p := startRedlock(t, env, args...)
				test(t, c, p, p.nextNumber())
			})
		})
	}
	running.Wait()
}

func TestRunKeepsTheLockUntilTheLastProcessExits(t *testing.T) {
	t.Parallel()
	forEachJobShape(t, longTTL, func(t *testing.T, c *cluster, p *process, worker int) {
		// The worker survives SIGTERM, so a second run must not get the lock.
		p.signal(syscall.SIGTERM)
		p.requireLine("cleaning up")
		got := execute(c.env(), "run", "--key", "k", "--wait", "300ms", "true")
		got.assertExit(t, exitNotGranted)

		p.letWorkerExit(worker)

		p.wait()
		c.waitUntilFree("k")
	})
}

// When the lock is lost, even a stopped worker must be resumed, receive SIGTERM, and have time to exit by itself.
func TestRunGivesEachProcessTheGracePeriod(t *testing.T) {
	t.Parallel()
	forEachJobShape(t, "--ttl 12s --grace 6s", func(t *testing.T, c *cluster, p *process, worker int) {
		require.NoError(t, syscall.Kill(worker, syscall.SIGSTOP))

		c.do("SET k other")
		p.requireLine("cleaning up")

		p.letWorkerExit(worker)
		p.wait().assertExit(t, exitLockLost)
	})
}

func TestKillingRedlockKillsEachProcess(t *testing.T) {
	t.Parallel()
	forEachJobShape(t, longTTL, func(t *testing.T, c *cluster, p *process, worker int) {
		p.signal(syscall.SIGKILL)
		awaitExit(t, worker)
	})
}

// A stopped redlock cannot extend the lease, so the keeper must kill the worker when the lease expires.
func TestStoppingRedlockKillsEachProcessWithTheLease(t *testing.T) {
	t.Parallel()
	forEachJobShape(t, shortTTL, func(t *testing.T, c *cluster, p *process, worker int) {
		p.signal(syscall.SIGSTOP)
		awaitExit(t, worker)

		p.signal(syscall.SIGCONT)

		p.wait().assertExit(t, exitLockLost)
	})
}

func TestRunTerminatesADaemonEvenIfTheKeeperIsKilledOrStopped(t *testing.T) {
	t.Parallel()
	const script = `
		keeper=$PPID
		trap 'echo $keeper' USR1
		setsid sh -c 'echo $$; exec sleep 1000' & # the daemon
		while true; do
			sleep 0.5
		done 2>&-`
	c := startMasters(t, 1)

	start := func(t *testing.T) (p *process, daemon, keeper int) {
		p = startRedlock(t, c.env(), "run", "--key", "k", longTTL, "sh", "-c", script)
		daemon = p.nextNumber()
		p.signal(syscall.SIGUSR1) // the answer shows that the keeper has reported the start
		return p, daemon, p.nextNumber()
	}

	t.Run("killed keeper", func(t *testing.T) {
		p, daemon, keeper := start(t)

		require.NoError(t, syscall.Kill(keeper, syscall.SIGKILL))

		awaitExit(t, daemon)
		p.wait().assertExit(t, exitSIGKILL)
	})

	t.Run("stopped keeper", func(t *testing.T) {
		p, daemon, keeper := start(t)

		require.NoError(t, syscall.Kill(keeper, syscall.SIGSTOP))
		p.signal(syscall.SIGTERM)

		awaitExit(t, daemon)
		p.wait().assertExit(t, exitSIGTERM)
	})
}

// Without --mount-proc, /proc shows the process IDs of the outer namespace. redlock waits for the daemon, which
// sleeps for 1000 s, so it exits in time only if it finds and terminates the daemon.
func TestRunFindsADaemonInTheProcOfAnOuterNamespace(t *testing.T) {
	t.Parallel()
	container := []string{"unshare", "--pid", "--fork", "--kill-child"}
	c := startMasters(t, 1)
	needRoot(t, container...)
	p := startRedlockWith(t, under(container...), c.env(), "run", "--key", "k", shortTTL,
		"sh", "-c", `exec setsid sh -c "echo ready; exec sleep 1000"`)
	p.requireLine("ready")

	c.do("SET k other")

	p.wait().assertExit(t, exitLockLost)
}

func TestRunNamesADaemonThatKeepsTheLock(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 1)

	jobs := map[string][]string{
		"daemon": {"sh", "-c", "setsid sleep 1000 2>&- & echo $!"},
		// Without setsid, the process stays in the command's group, so --leave-daemons does not apply to it.
		"background process": {"--leave-daemons", "sh", "-c", "sleep 1000 2>&- & echo $!"},
	}
	for name, args := range jobs {
		t.Run(name, func(t *testing.T) {
			p := startRedlockWith(t, mergeOutput, c.env(), append([]string{"run", "--key", "k", longTTL}, args...)...)

			daemon := p.nextNumber()
			const notice = "redlock: the command exited but left a daemon or another process running (PID %d)"
			p.requireLine(fmt.Sprintf(notice, daemon))
			p.requireLine(`  redlock will hold lock "k" until the last process exits`)

			require.NoError(t, syscall.Kill(daemon, syscall.SIGKILL))
			p.wait().assertExit(t, 0)
		})
	}
}

func TestRunLeavesDaemonsOnRequest(t *testing.T) {
	c := startMasters(t, 1)

	p := startRedlock(t, c.env(), "run", "--key", "k", longTTL, "--leave-daemons",
		"sh", "-c", "setsid sleep 100 2>&- & echo $!")
	daemon := p.nextNumber()
	p.wait().assertExit(t, 0)

	assert.NoError(t, syscall.Kill(daemon, syscall.SIGKILL), "the daemon must still exist")
}

// The guide warns of this, and advises --limit instead of timeout.
func TestRunSparesAStepUnderTimeoutOnlyIfItLeavesDaemons(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		leaveDaemons bool
		wrapper      string
		wantSpared   bool
	}{
		"timeout":                     {wrapper: "timeout 100"},
		"--leave-daemons":             {leaveDaemons: true},
		"--leave-daemons and timeout": {leaveDaemons: true, wrapper: "timeout 100", wantSpared: true},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startMasters(t, 1)
			p := startRedlock(t, c.env(), "run", "--key", "k", shortTTL, fmt.Sprint("--leave-daemons=", tt.leaveDaemons),
				"sh", "-c", "exec 2>&-; "+tt.wrapper+" sh -c 'echo $$; exec sleep 100'; true")
			step := p.nextNumber()

			c.do("DEL k")
			p.wait().assertExit(t, exitLockLost)

			if tt.wantSpared {
				assert.NoError(t, syscall.Kill(step, syscall.SIGKILL), "the step must still exist")
			} else {
				awaitExit(t, step)
			}
		})
	}
}

func TestLeadSurvivesAnErrorPipeThatIsClosedOrFull(t *testing.T) {
	t.Parallel()
	faults := map[string]func(t *testing.T, r, w *os.File){
		"closed": func(t *testing.T, r, _ *os.File) { require.NoError(t, r.Close()) },
		"full": func(t *testing.T, _, w *os.File) {
			size, err := unix.FcntlInt(w.Fd(), unix.F_GETPIPE_SZ, 0)
			require.NoError(t, err)
			_, err = w.Write(make([]byte, size))
			require.NoError(t, err)
		},
	}
	for name, breakPipe := range faults {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startMasters(t, 1)
			r, w, err := os.Pipe()
			require.NoError(t, err)
			defer r.Close()
			defer w.Close()
			breakPipe(t, r, w)
			p := startRedlockWith(t, func(cmd *exec.Cmd) { cmd.Stderr = w }, c.env(), "lead", "--key", "k", shortTTL,
				"sh", "-c", "sleep 100 & echo $!; wait")
			worker := p.nextNumber()

			// Losing the lock makes redlock write to the pipe.
			c.do("DEL k")
			awaitExit(t, worker)
			p.nextNumber() // it leads again

			p.signal(syscall.SIGTERM)

			p.wait().assertExit(t, exitSIGTERM)
		})
	}
}

func TestRunPassesOnDescriptors(t *testing.T) {
	c := startMasters(t, 1)
	outputAsDescriptor3 := func(cmd *exec.Cmd) { cmd.ExtraFiles = []*os.File{cmd.Stdout.(*os.File)} }

	p := startRedlockWith(t, outputAsDescriptor3, c.env(), "run", "--key", "k", longTTL, "sh", "-c", "echo hello >&3")

	p.requireLine("hello")
	p.wait().assertExit(t, 0)
}

func TestRunStartsItsJobWithNoSignalIgnored(t *testing.T) {
	const signals1To24 = 1<<24 - 1
	c := startMasters(t, 1)

	p := startRedlock(t, c.env(), "run", "--key", "k", longTTL, "sh", "-c", "grep SigIgn /proc/self/status")

	var ignored uint64
	_, err := fmt.Sscanf(p.skipTo("SigIgn"), "SigIgn: %x", &ignored)
	require.NoError(t, err)
	assert.Zero(t, ignored&signals1To24, "mask of ignored signals: %#x", ignored)
	p.wait().assertExit(t, 0)
}

// Without CAP_KILL, redlock cannot kill another user's process, as if the command used sudo.
func TestRunHoldsTheLockForAnUnkillableProcess(t *testing.T) {
	t.Parallel()
	needRoot(t, slices.Concat(withoutCapKill, asOtherUser)...)
	const (
		lease     = 8 * time.Second
		limit     = lease
		rivalWait = limit + time.Second
	)

	tests := []struct {
		name            string
		kind, rivalKind string
		// addSecondHolder, if set, checks that the lock still admits another holder of the same kind.
		addSecondHolder func(*testing.T, *cluster)
	}{
		{name: "exclusive lock", kind: "--slots=1", rivalKind: "--slots=1"},
		{
			name:      "two slots",
			kind:      "--slots=2",
			rivalKind: "--slots=2",
			addSecondHolder: func(_ *testing.T, c *cluster) {
				c.acquire("k", redlock.WithSlots(2)) // never released, so the rival needs the worker's slot
			},
		},
		{
			name:      "read lock",
			kind:      "--shared",
			rivalKind: "--slots=1", // a writer
			addSecondHolder: func(t *testing.T, c *cluster) {
				execute(c.env(), "run", "--key=k", longTTL, "--shared", "true").assertExit(t, 0)
			},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := startMasters(t, 1)
			run := []string{"run", "--key", "k", "--ttl", lease.String(), "--limit", limit.String(), tt.kind}
			job := []string{"sh", "-c", "echo $$; exec sleep 100"}
			p := startRedlockWith(t, under(withoutCapKill...), c.env(), slices.Concat(run, asOtherUser, job)...)
			worker := p.nextNumber()

			// redlock loses the lock, whichever slot it has, and fails to terminate the worker.
			c.do("DEL k {k}:slot:1")
			eventually(t, "redlock has the lock again", func() bool {
				return c.isHeld() || slices.Contains(c.keys(), "{k}:slot:1")
			})
			if tt.addSecondHolder != nil {
				tt.addSecondHolder(t, c)
			}

			// redlock keeps the lock beyond both the lease and the limit.
			rival := execute(c.env(), "run", "--key=k", tt.rivalKind, "--wait", rivalWait.String(), "true")
			rival.assertExit(t, exitNotGranted)

			// Once the worker is gone, the rival gets the lock.
			require.NoError(t, syscall.Kill(worker, syscall.SIGKILL))
			p.wait().assertExit(t, exitLockLost, "cannot terminate the command", "sudo redlock")
			execute(c.env(), "run", "--key=k", longTTL, tt.rivalKind, "true").assertExit(t, 0)
		})
	}
}

// redlock cannot signal cat, which runs as another user. But the shell that feeds cat exits 2 s after SIGTERM, and
// cat exits with it, much as if sudo had relayed the signal.
func TestRunDoesNotWarnIfTheSignalIsRelayed(t *testing.T) {
	t.Parallel()
	needRoot(t, slices.Concat(withoutCapKill, asOtherUser)...)
	const script = `
		trap true TERM
		{
			trap true TERM
			sh -c 'echo ready; exec sleep 100' # until SIGTERM
			sleep 2
		} | setpriv --reuid=65534 cat
		exit 5`
	p := startRedlockWith(t, under(withoutCapKill...), startMasters(t, 1).env(), "run", "--key=k", longTTL,
		"sh", "-c", script)
	p.requireLine("ready")

	p.signal(syscall.SIGTERM)
	got := p.wait()

	got.assertExit(t, 5)
	assert.NotContains(t, got.stderr, "cannot terminate")
}

// As process 1 of a container, redlock must reap orphans, or they stay in /proc as zombies.
// One orphan comes from the command, and one is redlock's own child from before its start.
func TestRunCollectsOrphansAsTheFirstProcess(t *testing.T) {
	container := []string{"unshare", "--pid", "--fork", "--kill-child", "--mount-proc"}
	c := startMasters(t, 1)
	needRoot(t, container...)
	const entrypoint = `
		sleep 100 &
		EARLIER_CHILD=$! exec "$@" # becomes redlock`
	const script = `
		orphan=$(sleep 100 >&- & echo $!)
		kill $orphan $EARLIER_CHILD
		while [ -e /proc/$orphan ] || [ -e /proc/$EARLIER_CHILD ]; do
			sleep 0.01
		done
		exit 7`
	asFirstProcess := under(append(container, "sh", "-c", entrypoint, "sh")...)

	p := startRedlockWith(t, asFirstProcess, c.env(), "run", "--key", "k", longTTL, "sh", "-c", script)

	p.wait().assertExit(t, 7)
}

var cronTicks = flag.Int("ticks", 5, "number of cron ticks in TestCronLineRunsOncePerTickAndIsSilent")

func TestCronLineRunsOncePerTickAndIsSilent(t *testing.T) {
	c := startMasters(t, 5)

	runCronLine(t, c, *cronTicks)

	t.Run("a job's own status 75 is not a skip", func(t *testing.T) {
		got := execute(c.env(), "run", "--key", "k", "--skip-if-held", "sh", "-c", "exit 75")

		got.assertExit(t, 75) // also redlock's status for a held lock
	})

	t.Run("an outage is not a skip", func(t *testing.T) {
		c.killMasters(0, 1, 2)

		got := execute(c.env(), "run", "--key", "k", "--skip-if-held", "true")

		got.assertExit(t, exitNoQuorum, "needs 3")
	})
}

// runCronLine starts the same cron line on three machines at each tick, while a master crashes and restarts. It
// checks that the job runs once per tick, and that no machine prints anything.
func runCronLine(t *testing.T, c *cluster, ticks int) {
	for tick := range ticks {
		runs := filepath.Join(t.TempDir(), fmt.Sprint("runs-of-tick-", tick))
		var machines []*process
		for range 3 {
			machines = append(machines, startRedlock(t, c.env(),
				"run", "--key", fmt.Sprint("tick ", tick), "--min-hold", "10m", "--skip-if-held",
				"sh", "-c", `echo run >>"$0"`, runs))
		}

		// Vary the delay from 0 to 29 ms, so that the master dies at each step of a call. The stride
		// of 7 spreads even a few ticks over that range.
		time.Sleep(time.Duration(7*tick%30) * time.Millisecond)
		victim := tick % len(c.masters)
		c.killMaster(victim)
		require.NoError(t, c.masters[victim].Restart(bounded(t)))
		for _, p := range machines {
			p.wait().assertSilentExit(t, 0)
		}

		assertFile(t, runs, "run\n")
	}
}

// letWorkerExit tells a worker of forEachJobShape to exit, and checks that it was still alive to answer.
func (p *process) letWorkerExit(worker int) {
	p.t.Helper()
	require.NoError(p.t, syscall.Kill(worker, syscall.SIGUSR1))
	p.requireLine("clean")
}

// nextNumber reads a line that contains only a number, such as a process ID.
func (p *process) nextNumber() int {
	p.t.Helper()
	line, ok := p.nextLine()
	require.True(p.t, ok, "the output ended before the number")
	n, err := strconv.Atoi(line)
	require.NoError(p.t, err)
	return n
}

// isHeld reports whether a master has the lock "k".
func (c *cluster) isHeld() bool { return slices.Contains(c.keys(), "k") }

// awaitExit waits until the process no longer exists.
func awaitExit(t *testing.T, pid int) {
	t.Helper()
	eventually(t, "the process exits", func() bool { return syscall.Kill(pid, 0) == syscall.ESRCH })
}

// These command prefixes need root.
var (
	withoutCapKill = []string{"setpriv", "--bounding-set=-kill", "--inh-caps=-kill"}
	asOtherUser    = []string{"setpriv", "--reuid=65534"}
)

// needRoot skips the test unless this user may run a command that needs root.
func needRoot(t *testing.T, command ...string) {
	t.Helper()
	err := exec.Command(command[0], append(command[1:], "true")...).Run()
	if err != nil {
		testenv.Missing(t, fmt.Sprintf("%s, with root privileges: %v", command[0], err))
	}
}

// under makes another program start redlock.
func under(command ...string) func(*exec.Cmd) {
	return func(cmd *exec.Cmd) {
		cmd.Path, cmd.Err = exec.LookPath(command[0])
		cmd.Args = slices.Concat(command, cmd.Args)
	}
}
