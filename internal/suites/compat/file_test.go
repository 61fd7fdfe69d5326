//go:build unix && outside

package compat

import (
	"path/filepath"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// shareFile lets a holder stop within a write. After a later holder of the other version has read the file, that write must fail.
func shareFile(t *testing.T, first, second version) {
	startMasters(t, masters.NoPersistence)
	path := filepath.Join(t.TempDir(), "report.csv")
	t.Setenv("GUARDED_FILE", path)
	earlier, later := first.start(t), second.start(t)
	for _, command := range []string{"acquire", "write", "begin writing", "release"} {
		earlier.mustDo(t, command)
	}
	later.mustDo(t, "acquire")
	later.mustDo(t, "read")
	for _, command := range []string{"end writing", "write", "read"} {
		_, err := earlier.do(command)
		testenv.ErrorContains(t, err, "stale")
	}
	if got := readLines(t, path)[0]; got != "whole" {
		t.Errorf("the file has %q", got)
	}
	later.mustDo(t, "write")
}
