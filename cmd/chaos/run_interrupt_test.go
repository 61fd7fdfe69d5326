//go:build unix

package main

import (
	"bufio"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

// programVar has this test binary be the program.
const programVar = "QUORUMLOCK_CHAOS_PROGRAM"

func TestInterruptedRunLeavesNothing(t *testing.T) {
	// A child process ignores what its parent ignores, as after nohup. A signal that the parent catches has its usual effect again.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	for name, end := range map[string]func(*exec.Cmd, *os.File) error{
		"Ctrl-C":            func(cmd *exec.Cmd, _ *os.File) error { return cmd.Process.Signal(os.Interrupt) },
		"SIGTERM":           func(cmd *exec.Cmd, _ *os.File) error { return cmd.Process.Signal(syscall.SIGTERM) },
		"a closed terminal": func(cmd *exec.Cmd, _ *os.File) error { return cmd.Process.Signal(syscall.SIGHUP) },
		"a reader who left": func(_ *exec.Cmd, output *os.File) error { return output.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			folder := t.TempDir()
			output, theirs, err := os.Pipe()
			testenv.NoError(t, err)
			defer output.Close()
			var complaint strings.Builder
			cmd := exec.CommandContext(t.Context(), os.Args[0], "run", "--nodes", "embedded", "--scenario", "gc-pause", "--resource", "memory", "--jobs", "1", "--out", t.TempDir())
			cmd.Env = append(os.Environ(), programVar+"=1", "TMPDIR="+folder)
			cmd.Stdout, cmd.Stderr = theirs, &complaint
			testenv.NoError(t, cmd.Start())
			theirs.Close()
			lines := bufio.NewScanner(output)
			for lines.Scan() && !strings.Contains(lines.Text(), "acquires the lock") {
			}
			testenv.NoError(t, end(cmd, output))
			for lines.Scan() {
			}
			cmd.Wait()
			if status := cmd.ProcessState.ExitCode(); status != failed {
				t.Errorf("%v: %s", cmd.ProcessState, &complaint)
			}
			if left, err := os.ReadDir(folder); err != nil || len(left) > 0 {
				t.Errorf("left behind: %v, %v", left, err)
			}
		})
	}
}
