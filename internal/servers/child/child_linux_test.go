package child

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestHasEndedCountsAProcessThatWasNotWaitedFor(t *testing.T) {
	zombie := exec.Command("true")
	require.NoError(t, zombie.Start())
	defer zombie.Wait()

	testenv.Eventually(t, "the owner has ended", func() bool { return HasEnded(ownerOf(zombie.Process.Pid)) })
}
