//go:build long

package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// Each test runs a shell script in a pseudo-terminal, and plays the user. A process shows that it has the terminal
// by reading a typed line and printing it back. "set -m" turns on job control, as in a login shell.

const ctrlC, ctrlZ = "\x03", "\x1a"

// A script reads from the terminal while redlock runs and afterwards. Ctrl-Z changes nothing.
func TestRunLendsTheTerminalToTheCommand(t *testing.T) {
	t.Parallel()
	const script = `
		"$REDLOCK" run --key k --ttl 10m -- sh -c '
			echo ready
			read x; echo "got $x"
			read x; echo "got $x"
			exit 7'
		echo "status $?"
		read x; echo "then $x"

		"$REDLOCK" run --key k --ttl 10m -- sh -c 'echo more; read x'
		echo "status $?"

		echo piped | "$REDLOCK" run --key k --ttl 10m -- sh -c '
			cat
			read x </dev/tty; echo "asked $x"'`

	runInTerminal(t, script, []step{
		// The job reads two lines, and then the shell reads one.
		{await: "ready", typed: ctrlZ + "one\n"},
		{await: "got one", typed: "two\n"},
		{await: "got two"},
		{await: "status 7", typed: "three\n"},
		{await: "then three"},

		// Ctrl-C interrupts the second job: 130 is 128 + SIGINT.
		{await: "more", typed: ctrlC},
		{await: "status 130"},

		// The third job can open the terminal even though its input is a pipe.
		{await: "piped", typed: "four\n"},
		{await: "asked four"},
	})
}

// Like less, the second command of the pipeline reads its keys from /dev/tty while the job runs.
func TestRunLeavesTheTerminalToAPager(t *testing.T) {
	t.Parallel()
	const script = `
		set -m
		"$REDLOCK" run --key k --ttl 10m yes | sh -c '
			read job_output
			echo ready
			read x </dev/tty; echo "got $x"'`

	runInTerminal(t, script, []step{
		{await: "ready", typed: ctrlZ + "one\n"},
		{await: "got one"},
	})
}

// The job's shell catches the terminal's stop signals, so they stop only its child, sed, which echoes two lines.
func TestRunResumesAChildProcessStoppedByTheTerminal(t *testing.T) {
	t.Parallel()
	const script = `
		true | "$REDLOCK" run --key k --ttl 10m sh -c '
			trap true TSTP TTIN
			sed -u -e "s/^/got /" -e 2q /dev/tty
			true'`

	runInTerminal(t, script, []step{
		{typed: "one\n"},
		{await: "got one", typed: ctrlZ + "two\n"},
		{await: "got two"},
	})
}

// redlock starts a keeper process, which starts the job. Here the job stops redlock, so the keeper kills the job
// when the lease expires, and exits. Once the keeper is a zombie (state Z), the shell must be able to read from the
// terminal.
func TestStoppingRedlockLeavesTheTerminalToTheShell(t *testing.T) {
	t.Parallel()
	script := `
		set -m
		export pid_file="` + t.TempDir() + `/pids"
		"$REDLOCK" run --key k --ttl 8s sh -c '
			keeper=$PPID
			read pid name state redlock rest </proc/$keeper/stat # the fourth field is the parent
			echo $keeper $redlock >"$pid_file"
			kill -STOP $redlock
			exec sleep 100'
		read keeper redlock <"$pid_file"
		until [ "$(sleep 0.5; cut -d' ' -f3 /proc/$keeper/stat)" = Z ]; do :; done
		echo ready
		read x; echo "got $x"
		kill -KILL $redlock`

	runInTerminal(t, script, []step{
		{await: "ready", typed: "one\n"},
		{await: "got one"},
	})
}

// A step waits until a text appears on the terminal, and then types a reply.
type step struct{ await, typed string }

// runInTerminal runs a script in a terminal, with redlock in $REDLOCK, and follows the steps. The script must succeed.
func runInTerminal(t *testing.T, script string, steps []step) {
	t.Helper()
	c := startMasters(t, 3)
	keyboard, terminal := openTerminal(t)
	cmd := exec.Command("sh", "-c", script)
	cmd.Env = append(c.env(), runAsRedlock+"=1", "REDLOCK="+testBinary(t))
	cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, terminal, terminal
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	require.NoError(t, cmd.Start())
	require.NoError(t, terminal.Close())
	defer cmd.Process.Kill()

	printed := readInBackground(keyboard)
	screen := ""
	for _, step := range steps {
		eventually(t, "the terminal shows "+step.await, func() bool {
			select {
			case output := <-printed:
				screen += output
			default:
			}
			return strings.Contains(screen, step.await)
		})
		_, err := keyboard.WriteString(step.typed)
		require.NoError(t, err)
	}

	require.NoError(t, cmd.Wait())
}

// readInBackground delivers what the terminal prints, until it is closed.
func readInBackground(keyboard *os.File) <-chan string {
	printed := make(chan string, 100)
	go func() {
		defer close(printed)
		b := make([]byte, 1000)
		for {
			n, err := keyboard.Read(b)
			if err != nil {
				return // EIO: all processes have closed the terminal
			}
			printed <- string(b[:n])
		}
	}()
	return printed
}

// openTerminal opens a pseudo-terminal (see ptmx(4)). Bytes written to keyboard arrive as input on terminal.
func openTerminal(t *testing.T) (keyboard, terminal *os.File) {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	require.NoError(t, err)
	t.Cleanup(func() { keyboard.Close() })
	require.NoError(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	require.NoError(t, err)
	terminal, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	require.NoError(t, err)
	return keyboard, terminal
}
