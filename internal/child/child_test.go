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

func TestIsStoppedFollowsStopAndContinue(t *testing.T) {
	p, err := Start(exec.Command("sleep", "600"))
	must(t, err)
	defer p.Kill(t.Context())

	must(t, p.Stop(t.Context()))
	if !isStopped(p.PID()) {
		t.Error("isStopped = false after Stop")
	}
	must(t, p.Continue(t.Context()))
	if isStopped(p.PID()) {
		t.Error("isStopped = true after Continue")
	}
}
