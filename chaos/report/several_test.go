package report

import (
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestOutputsNameOnlyTheSemaphoresThatRan(t *testing.T) {
	r := Results{Meta: Meta{Partial: "limited"}, Cells: []Cell{
		{World: Live, Fault: "gc-pause", Scheme: "redlock", Guard: chaos.NoGuard, Verdict: chaos.Breaks},
		{World: Live, Fault: "fourth-holder", Scheme: "majority-semaphore", Guard: chaos.NoGuard, Verdict: chaos.Breaks, Holders: 4},
		{World: Live, Fault: "fourth-holder", Scheme: "redlock-slots", Guard: chaos.NoGuard, Verdict: chaos.Inconclusive},
	}}
	var b strings.Builder
	p := newPage(r, nil)
	r.Terminal(&b)
	r.Tables(&b)
	pageTemplate.Execute(&b, p)
	if text := sentences(b.String()); strings.Count(text, "With majority-semaphore, 4 held it at once.") != 3 || strings.Contains(text, "late-writer") {
		t.Errorf("want one finding in each output:\n%s", text)
	}
	if len(p.Worlds) != 2 || len(p.Worlds[0].Rows) != 1 {
		t.Errorf("the semaphores have no section of their own: %+v", p.Worlds)
	}
}

func TestOutputsBlameATokenOnlyIfThePlanShowsIt(t *testing.T) {
	const calm = "redlock-shared master-amnesia reads+writes stock 4x2 6"
	for plan, want := range map[string]bool{calm + " 4@1:amnesia,D": true, calm: false, "": false} {
		c := Cell{World: Sim, Scheme: "redlock-shared", Guard: chaos.GuardReadsWrites, Verdict: chaos.Breaks, Overlaps: 1, Plan: plan}
		_, result := c.safety()
		for _, text := range []string{result, Results{Cells: []Cell{c}}.multiHolderLimits()[0]} {
			if strings.Contains(text, badToken) != want {
				t.Errorf("%q: %s", plan, text)
			}
		}
	}
}
