//go:build unix

package child

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestKillSucceedsIfTheSignalFailsButTheProcessExits(t *testing.T) {
	p, err := StartMember(exec.Command("sleep", "0.2")) // it has no group that the signal could reach
	require.NoError(t, err)

	require.NoError(t, p.Kill(t.Context()))
}

func TestIsStoppedFollowsStopAndContinue(t *testing.T) {
	p, err := Start(exec.Command("sleep", "600"))
	require.NoError(t, err)
	defer p.Kill(t.Context())

	require.NoError(t, p.Stop(t.Context()))
	assert.True(t, isStopped(p.PID()), "after Stop")

	require.NoError(t, p.Continue(t.Context()))
	assert.False(t, isStopped(p.PID()), "after Continue")
}
