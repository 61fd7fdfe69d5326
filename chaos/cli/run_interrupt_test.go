//go:build unix

package cli

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// programVar is an environment variable that makes this test binary run chaos.
const programVar = "QUORUMLOCK_CHAOS_PROGRAM"

func TestInterruptedRunLeavesNoTemporaryFiles(t *testing.T) {
	// Under nohup, a child would inherit that SIGHUP is ignored. Catching it here restores the default in the child.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)

	tests := []struct {
		name   string
		signal os.Signal // if nil, the test closes the output instead
	}{
		{name: "Ctrl-C", signal: os.Interrupt},
		{name: "SIGTERM", signal: syscall.SIGTERM},
		{name: "closed terminal", signal: syscall.SIGHUP},
		{name: "closed output"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tmpDir := t.TempDir()
			output, writeEnd, err := os.Pipe()
			require.NoError(t, err)
			defer output.Close()

			var stderr strings.Builder
			cmd := exec.CommandContext(t.Context(), os.Args[0], "run", "--nodes", "embedded", "--scenario", "gc-pause",
				"--resource", "memory", "--jobs", "1", "--out", t.TempDir())
			cmd.Env = append(os.Environ(), programVar+"=1", "TMPDIR="+tmpDir)
			cmd.Stdout, cmd.Stderr = writeEnd, &stderr
			require.NoError(t, cmd.Start())
			writeEnd.Close()
			skipToLine(output, "acquires the lock") // a scenario is running

			if tt.signal != nil {
				require.NoError(t, cmd.Process.Signal(tt.signal))
			} else {
				require.NoError(t, output.Close())
			}
			// Drain the output, so that chaos cannot block on it while exiting.
			io.Copy(io.Discard, output)
			cmd.Wait()

			assert.Equal(t, failed, cmd.ProcessState.ExitCode(), "%v: %s", cmd.ProcessState, &stderr)

			left, err := os.ReadDir(tmpDir)
			require.NoError(t, err)
			assert.Empty(t, left, "files left in TMPDIR")
		})
	}
}

// skipToLine reads r until a line contains text, or until its end.
func skipToLine(r io.Reader, text string) {
	for lines := bufio.NewScanner(r); lines.Scan(); {
		if strings.Contains(lines.Text(), text) {
			return
		}
	}
}
