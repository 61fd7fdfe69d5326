package report

import (
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestComparisonExplainsGhostLockOnlyIfItWasPlayed(t *testing.T) {
	r := comparison()
	if strings.Contains(printed(t, r.Markdown), ghostLockAbout) {
		t.Error("the page explains ghost-lock, which the run did not play")
	}
	r.Cells = append(r.Cells, Cell{World: Live, Fault: "ghost-lock", Scheme: "redsync", Guard: chaos.NoGuard, Verdict: chaos.Breaks})
	if !strings.Contains(printed(t, r.Markdown), ghostLockAbout) {
		t.Error("the page does not explain what breaks in ghost-lock")
	}
}
