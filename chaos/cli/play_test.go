//go:build unix

package cli

import (
	"io"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	playground "github.com/quorumlock/quorumlock/chaos/internal/play"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
)

func TestReplayMatchesThePlayground(t *testing.T) {
	// Any plan would do. This one has three clients, a pause, and a network fault.
	const plan = "redlock/3 any writes counter 3x1x80ms 138 1@write:pause,600ms 2@50ms:drop,C,100ms"
	shown, err := playground.Open(playground.PlanAddress(plan))
	require.NoError(t, err)

	printed := replay(t, plan)

	assert.Equal(t, shown.Story, printed)
}

func TestReportWithoutGoExplainsHowToBuildThePlayground(t *testing.T) {
	t.Setenv(playgroundVar, "") // TestMain has disabled the playground
	t.Setenv("PATH", "")        // hides the go command
	path := filepath.Join(t.TempDir(), pageFile)

	err := saveReport(t.Context(), io.Discard, path, report.Results{}, nil, true)

	require.NoError(t, err)
	assert.Contains(t, readFile(t, path), "make play")
}

func TestPlayFailsWithoutGo(t *testing.T) {
	t.Setenv(playgroundVar, "")
	t.Setenv("PATH", "")

	assertExit(t, failed, "play", "--out", t.TempDir())
}
