//go:build unix

package child

import (
	"os/exec"
	"testing"
)

func TestKillSucceedsIfTheSignalFailsAndTheProcessEnds(t *testing.T) {
	p, err := StartMember(exec.Command("sleep", "0.2")) // it has no group that the signal could reach
	must(t, err)
	must(t, p.Kill(t.Context()))
}
