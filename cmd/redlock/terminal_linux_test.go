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
	c, ok := startMasters(t, 3)
	if !ok {
		return
	}
	const script = `"$0" run --key k --ttl 10m -- sh -c 'echo ready; read x; echo "got $x"; read x; echo "got $x"; exit 7'
		echo "status $?"; read x; echo "then $x"
		"$0" run --key k --ttl 10m -- sh -c 'echo more; read x'; echo "status $?"
		echo piped | "$0" run --key k --ttl 10m -- sh -c 'cat; read x </dev/tty; echo "asked $x"'`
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
	for _, step := range []struct{ text, typed string }{
		{"ready", "\x1aone\n"}, {"got one", "two\n"}, {"got two", ""}, {"status 7", "three\n"}, {"then three", ""},
		{"more", "\x03"}, {"status 130", ""}, {"piped", "four\n"}, {"asked four", ""},
	} {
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
