package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// openTerminal opens a pseudo-terminal. The command uses terminal; what the test writes to keyboard is typed there (ptmx(4)).
func openTerminal(t *testing.T) (keyboard, terminal *os.File) {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	must(t, err)
	t.Cleanup(func() { keyboard.Close() })
	must(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	must(t, err)
	terminal, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	must(t, err)
	return keyboard, terminal
}

// A script reads from the terminal while redlock runs and afterwards. Ctrl-Z (\x1a) changes nothing.
func TestRunLendsTheTerminalToTheCommand(t *testing.T) {
	const script = `"$0" run --key k --ttl 10m -- sh -c 'echo ready; read x; echo "got $x"; read x; echo "got $x"; exit 7'
		echo "status $?"; read x; echo "then $x"
		"$0" run --key k --ttl 10m -- sh -c 'echo more; read x'; echo "status $?"
		echo piped | "$0" run --key k --ttl 10m -- sh -c 'cat; read x </dev/tty; echo "asked $x"'`
	runInTerminal(t, script, []step{
		{"ready", "\x1aone\n"}, {"got one", "two\n"}, {"got two", ""}, {"status 7", "three\n"}, {"then three", ""},
		{"more", "\x03"}, {"status 130", ""}, {"piped", "four\n"}, {"asked four", ""},
	})
}

func TestRunLeavesTheTerminalToAPager(t *testing.T) {
	runInTerminal(t, `set -m; "$0" run --key k --ttl 10m yes | sh -c 'read x; echo ready; read x </dev/tty; echo "got $x"'`,
		[]step{{"ready", "\x1aone\n"}, {"got one", ""}})
}

func TestRunContinuesAChildOfTheCommandThatTheTerminalStops(t *testing.T) {
	runInTerminal(t, `true | "$0" run --key k --ttl 10m sh -c 'trap : TSTP TTIN; sed -u "s/^/got /;2q" /dev/tty; true'`,
		[]step{{"", "one\n"}, {"got one", "\x1atwo\n"}, {"got two", ""}})
}

// The command stops redlock. The shell reads after the keeper has ended.
func TestStoppingRedlockLeavesTheTerminalToTheShell(t *testing.T) {
	runInTerminal(t, `set -m; export f="`+t.TempDir()+`/pids"
		"$0" run --key k --ttl 8s sh -c 'read a b c owner d </proc/$PPID/stat; echo $PPID $owner >"$f"; kill -STOP $owner; exec sleep 100'
		read keeper owner <"$f"; until [ "$(sleep 0.5; cut -d' ' -f3 /proc/$keeper/stat)" = Z ]; do :; done
		echo ready; read x; echo "got $x"; kill -KILL $owner`,
		[]step{{"ready", "one\n"}, {"got one", ""}})
}

// A step is what a user types when a text appears.
type step struct{ text, typed string }

// runInTerminal runs a script in a terminal. $0 is redlock.
func runInTerminal(t *testing.T, script string, steps []step) {
	t.Parallel()
	c := startMasters(t, 3)
	keyboard, terminal := openTerminal(t)
	cmd := exec.Command("sh", "-c", script, testBinary(t))
	cmd.Env = append(c.env(), runAsRedlock+"=1")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, terminal, terminal
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	must(t, cmd.Start())
	must(t, terminal.Close())
	defer cmd.Process.Kill()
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
	all := ""
	for _, step := range steps {
		eventually(t, step.text, func() bool {
			select {
			case output := <-printed:
				all += output
			default:
			}
			return strings.Contains(all, step.text)
		})
		_, err := keyboard.WriteString(step.typed)
		must(t, err)
	}
	must(t, cmd.Wait())
}
