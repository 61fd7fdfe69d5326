//go:build unix && outside

package compat

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
)

// testFileRefusesStaleHolder pauses a holder during a write. After a later holder of the other version
// has read the file, that write must fail.
func testFileRefusesStaleHolder(t *testing.T, first, second version) {
	startMasters(t, masters.NoPersistence)
	path := filepath.Join(t.TempDir(), "report.csv")
	t.Setenv("GUARDED_FILE", path)
	earlier, later := first.start(t), second.start(t)

	// The earlier holder writes "whole", and gives up the lock in the middle of a second write.
	for _, command := range []string{"acquire", "write", "begin writing", "release"} {
		earlier.mustDo(t, command)
	}

	// A guarded read stores the later token, which makes the earlier holder stale.
	later.mustDo(t, "acquire")
	later.mustDo(t, "read")

	for _, command := range []string{"end writing", "write", "read"} {
		_, err := earlier.do(command)
		require.ErrorContains(t, err, "stale", "the earlier holder's %q", command)
	}
	assert.Equal(t, "whole", readLines(t, path)[0], "the file should still hold the first, complete write")
	later.mustDo(t, "write")
}
