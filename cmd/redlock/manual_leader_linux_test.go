//go:build long

package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// The command is a worker that waits for its task after SIGTERM. The task writes redlock's standard input to a file. It
// ignores signals, so that it always sees the end of its input. In the script, $0 is redlock and $1 is the file.
func TestDocumentedLeaderLetsATaskFinishItsWrite(t *testing.T) {
	const worker = `
		exec 3<&0
		trap 'echo stopping' TERM INT
		(trap '' TERM; exec "$0" write "$1" -- cat <&3) & task=$!
		while kill -0 $task 2>/dev/null; do wait $task; done; true`
	documented := findInGuide(t, `ExecStart=\S+ lead --masters-file \S+ (.*) -- `)
	tests := map[string]struct {
		flags   string
		signals []syscall.Signal
		want    string
	}{
		"the guide's unit":     {flags: documented, signals: []syscall.Signal{syscall.SIGTERM}, want: "new"},
		"without its flag":     {flags: "--key scheduler", signals: []syscall.Signal{syscall.SIGTERM}, want: "old"},
		"SIGINT after SIGTERM": {flags: documented, signals: []syscall.Signal{syscall.SIGTERM, syscall.SIGINT}, want: "old"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			folder := t.TempDir()
			path := filepath.Join(folder, "report")
			require.NoError(t, os.WriteFile(path, []byte("old"), 0o644))
			args := append(strings.Fields("lead "+tt.flags), longTTL, "--", "sh", "-c", worker, testBinary(t), path)
			p, input := startRedlockWithInputPipe(t, startMasters(t, 1).env(), args...)
			eventually(t, "the task is writing its draft", func() bool {
				drafts, _ := filepath.Glob(filepath.Join(folder, ".report.fence", "*.draft-*"))
				return len(drafts) > 0
			})

			for _, s := range tt.signals {
				p.signal(s)
				p.requireLine("stopping")
			}
			_, err := io.WriteString(input, "new")
			require.NoError(t, errors.Join(err, input.Close()))

			p.wait().assertExit(t, 0)
			assertFile(t, path, tt.want)
		})
	}
}
