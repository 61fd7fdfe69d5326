package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// A signal can cut a producer's output short, so write must not publish it. In the scripts, $0 is this binary, and
// the producer is child:polite, which prints "started" and exits on SIGINT. The scripts make write ignore SIGINT, so
// that it always sees the end of its input.
func TestWriteKeepsTheFileAfterASignalToItsJob(t *testing.T) {
	c := startMasters(t, 1)

	scripts := map[string]string{
		"pipe":    `"$0" child:polite | { trap '' INT; "$0" write report -- cat; }`,
		"command": `trap '' INT; "$0" write report -- sh -c '"$0" child:polite; true' "$0"`,
	}
	for name, script := range scripts {
		t.Run(name, func(t *testing.T) {
			folder := t.TempDir()
			require.NoError(t, os.WriteFile(filepath.Join(folder, "report"), []byte("old"), 0o644))

			// The job's shell traps SIGINT, so that it survives to pass on the status of write.
			inFolder := func(cmd *exec.Cmd) { cmd.Dir = folder }
			p := startRedlockWith(t, inFolder, c.env(), "run", "--key", name, longTTL, "--",
				"sh", "-c", "trap : INT; "+script, testBinary(t))

			// Write collects its input in a draft file before it replaces the report.
			eventually(t, "the draft has the first line", func() bool {
				drafts, _ := filepath.Glob(filepath.Join(folder, ".report.fence", "*.draft-*"))
				if len(drafts) == 0 {
					return false
				}
				text, _ := os.ReadFile(drafts[0])
				return string(text) == "started\n"
			})

			p.signal(syscall.SIGINT)

			p.wait().assertExit(t, exitFileError, "a signal interrupted the job")
			assertFile(t, filepath.Join(folder, "report"), "old")
		})
	}
}

// A write that starts after the signal, here from a trap, has its whole input and must succeed. In the script, $0 is
// redlock and $1 is the file.
func TestJobCanSaveItsStateAfterASignal(t *testing.T) {
	const script = `trap '"$0" write "$1" -- echo saved; exit' TERM; echo started; while :; do sleep 0.05; done`
	c := startMasters(t, 1)
	path := filepath.Join(t.TempDir(), "state")
	p := startRedlock(t, c.env(), "run", "--key", "state", longTTL, "--", "sh", "-c", script, testBinary(t), path)
	p.requireLine("started")

	p.signal(syscall.SIGTERM)
	p.wait()

	assertFile(t, path, "saved\n")
}
